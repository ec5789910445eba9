//! A token function that sends each single-use refresh token once, even if the call that started it is cancelled.

use std::sync::Arc;

use baokit::{Client, Code, Credential};
use baokit_devserver::DevServer;
use tokio::sync::{Mutex, Notify};

fn credential(session: Arc<Mutex<Session>>) -> Credential {
    Credential::token_from(move || {
        let session = session.clone();
        async move {
            let task = tokio::spawn(async move { session.lock().await.refresh().await });
            task.await.unwrap_or(Err("the refresh was interrupted"))
        }
    })
}

/// Stands in for an OAuth library and its identity provider.
#[derive(Default)]
struct Session {
    access_token: String,
    is_refresh_token_spent: bool,
    request_sent: Arc<Notify>,
    /// Holds back the provider's response while it is locked.
    network: Arc<Mutex<()>>,
}

impl Session {
    async fn refresh(&mut self) -> Result<String, &'static str> {
        if self.is_refresh_token_spent {
            return Err("sign in again");
        }
        self.is_refresh_token_spent = true;
        self.request_sent.notify_one();
        drop(self.network.lock().await);
        // The response carries the next refresh token.
        self.is_refresh_token_spent = false;
        Ok(self.access_token.clone())
    }
}

#[tokio::test]
async fn session_survives_cancelled_call() {
    let server = DevServer::start().await.unwrap();
    let session = Session { access_token: server.root_token().to_owned(), ..Session::default() };
    let request_sent = session.request_sent.clone();
    let stall = session.network.clone().lock_owned().await;
    let client = Client::builder().url(server.url()).credential(credential(Arc::new(session.into()))).build().unwrap();

    tokio::select! {
        result = client.lookup_self() => panic!("the call didn't wait for its token: {result:?}"),
        () = request_sent.notified() => drop(stall),
    }

    assert_eq!(client.lookup_self().await.unwrap().policies(), ["root"]);
}

#[tokio::test]
async fn error_reason_is_the_message_of_the_function() {
    let server = DevServer::start().await.unwrap();
    let session = Session { is_refresh_token_spent: true, ..Session::default() };
    let client = Client::builder().url(server.url()).credential(credential(Arc::new(session.into()))).build().unwrap();

    let error = client.lookup_self().await.unwrap_err();
    assert_eq!((error.code(), error.reason()), (Code::LocalIo, Some("sign in again")));
}
