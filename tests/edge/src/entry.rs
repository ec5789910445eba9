//! The entry point for each runtime.

#[cfg(target_os = "unknown")]
mod workers {
    use worker::{Context, Env, Request, Response, event};

    #[event(fetch)]
    async fn fetch(mut request: Request, _: Env, _: Context) -> worker::Result<Response> {
        Response::ok(crate::run(&request.bytes().await?).await)
    }
}

/// A command, because wasmtime's Python package can't call an HTTP handler.
#[cfg(all(target_os = "wasi", not(feature = "wasip3")))]
mod p2 {
    struct Command;

    wasip2::cli::command::export!(Command);

    impl wasip2::exports::cli::run::Guest for Command {
        fn run() -> Result<(), ()> {
            let job = std::io::read_to_string(std::io::stdin()).unwrap();
            println!("{}", wstd::runtime::block_on(crate::run(job.as_bytes())));
            Ok(())
        }
    }
}

#[cfg(feature = "wasip3")]
mod p3 {
    use wasip3::http::types::{ErrorCode, Fields, Request, Response};
    use wasip3::{wit_future, wit_stream};

    struct Service;

    wasip3::http::service::export!(Service);

    impl wasip3::exports::http::handler::Guest for Service {
        async fn handle(request: Request) -> Result<Response, ErrorCode> {
            let (_handled_writer, handled) = wit_future::new(|| Ok(()));
            let (job, _trailers) = Request::consume_body(request, handled);
            let outcome = crate::run(&job.collect().await).await;

            let (mut writer, body) = wit_stream::new();
            let (trailers_writer, trailers) = wit_future::new(|| Ok(None));
            wasip3::spawn(async move {
                writer.write_all(outcome.into_bytes()).await;
                drop((writer, trailers_writer));
            });
            Ok(Response::new(Fields::new(), Some(body), trailers).0)
        }
    }
}
