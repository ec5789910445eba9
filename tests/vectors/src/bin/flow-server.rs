//! The flow server binary: serves the control API for one binding's run, then writes the report.

use std::process::ExitCode;

use baokit_vectors::Suite;
use baokit_vectors::control::Control;
use tokio::io::AsyncReadExt;

const HELP: &str = "\
Runs the vectors in tests/vectors against a baokit binding and reports the results.

usage: flow-server [--face NAME] [--report FILE] [--watch-stdin]

  --face NAME      the binding's name in the table and the report (default: `face`)
  --report FILE    write the results to FILE as JSON when the run ends
  --watch-stdin    end the run when stdin closes, so that the server doesn't outlive its parent
  --help           print this help

VECTORS_SIZES selects the flows with large counts: `large` (the default), `none`, or `limit`, which
leaves out all other cases.

The first line on stdout is `listening http://127.0.0.1:PORT`. The run ends on POST /end, on SIGTERM,
or after 15 minutes without a request. The exit status is 0 if every case passed or was skipped.";

#[derive(Default)]
struct Options {
    binding: Option<String>,
    report: Option<String>,
    watch_stdin: bool,
}

fn main() -> ExitCode {
    let mut options = Options::default();
    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().filter(|value| !value.is_empty());
        match argument.as_str() {
            "--help" | "-h" => {
                println!("{HELP}");
                return ExitCode::SUCCESS;
            }
            "--watch-stdin" => options.watch_stdin = true,
            "--face" => match value() {
                Some(binding) => options.binding = Some(binding),
                None => return fail("--face needs a value"),
            },
            "--report" => match value() {
                Some(file) => options.report = Some(file),
                None => return fail("--report needs a value"),
            },
            other => return fail(&format!("unknown argument {other:?}")),
        }
    }
    match run(options) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(text) => fail(&text),
    }
}

fn fail(text: &str) -> ExitCode {
    eprintln!("flow-server: {text}");
    ExitCode::from(2)
}

fn run(options: Options) -> Result<bool, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("no runtime: {error}"))?;
    let suite = Suite::load(options.binding.unwrap_or_else(|| "face".to_owned()))?;
    let good = runtime.block_on(async {
        let control = Control::bind(suite).await.map_err(|error| format!("can't listen: {error}"))?;
        let address = control.address().map_err(|error| format!("can't listen: {error}"))?;
        println!("listening http://{address}");
        control.serve(stop(options.watch_stdin)).await;
        let suite = control.suite();
        eprint!("{}", suite.table());
        if let Some(file) = options.report {
            std::fs::write(&file, format!("{:#}\n", suite.tally())).map_err(|error| format!("{file}: {error}"))?;
        }
        Ok(suite.is_good())
    });
    // Don't wait for a pending read of stdin, which can't be cancelled.
    runtime.shutdown_background();
    good
}

/// Completes on SIGTERM or, with `watch_stdin`, when stdin closes.
async fn stop(watch_stdin: bool) {
    tokio::select! {
        () = terminated() => {}
        () = stdin_closed(), if watch_stdin => {}
    }
}

#[cfg(unix)]
async fn terminated() {
    use tokio::signal::unix::{SignalKind, signal};
    match signal(SignalKind::terminate()) {
        Ok(mut signal) => {
            signal.recv().await;
        }
        // Without a handler, SIGTERM kills the process and no report is written.
        Err(_) => std::future::pending().await,
    }
}

#[cfg(not(unix))]
async fn terminated() {
    if tokio::signal::ctrl_c().await.is_err() {
        std::future::pending::<()>().await;
    }
}

async fn stdin_closed() {
    let mut stdin = tokio::io::stdin();
    let mut bytes = [0; 256];
    while let Ok(1..) = stdin.read(&mut bytes).await {}
}
