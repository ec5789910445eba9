//! The client's observer and counters.

use super::Client;
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::observe::{ActiveOperation, Initiator, Observer, Stats};

impl<H: Host> Client<H> {
    /// Reports this client's operations and attempts to `observer` from now on. See [`Observer`] for an example.
    ///
    /// # Errors
    /// [`Code::InvalidValue`] if the client or one of its clones already has an observer.
    pub fn observe(&self, observer: impl Observer) -> Result<()> {
        self.shared.recorder.observer.set(Box::new(observer)).map_err(|_| {
            let error = Error::new(Code::InvalidValue).about("the observer").because("the client already has one");
            error.with_advice("set one observer per client; to use several, call them from one")
        })
    }

    /// Returns the client's counters, and how long its token and kept credentials remain valid. It sends no request.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// client.write("openbao+kv2://secret/app#token", "value").await?;
    /// let stats = client.stats();
    /// assert!(stats.operations.iter().any(|it| it.operation == "write" && it.calls == 1));
    /// assert_eq!(stats.failovers, 0);
    /// # Ok(())
    /// # });
    /// ```
    #[must_use]
    pub fn stats(&self) -> Stats {
        let now = self.host.now();
        let (token_ttl, credential_ttls) = self.shared.with(|session| {
            (session.tokens.ttl(now).filter(|_| !session.closed).map(|ttl| ttl.as_secs()), session.kept.ttls(now))
        });
        Stats { token_ttl, credential_ttls, ..self.shared.recorder.stats() }
    }

    /// Starts the span of the operation `name`. `uri` may be empty.
    ///
    /// Each public method that sends requests starts exactly one span. So it must not call another method that starts a
    /// span.
    pub(super) fn span<'a>(&'a self, name: &'static str, uri: &'a str) -> ActiveOperation<'a, H> {
        self.span_for(Initiator::Application, name, uri)
    }

    /// Like [`Self::span`], but `caller` says who started the operation, such as a background task.
    pub(super) fn span_for<'a>(
        &'a self,
        caller: Initiator,
        name: &'static str,
        uri: &'a str,
    ) -> ActiveOperation<'a, H> {
        ActiveOperation::start(&self.host, &self.shared.recorder, name, uri, caller)
    }
}
