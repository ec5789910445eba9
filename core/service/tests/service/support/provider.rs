//! A fake custom provider, for testing backends other than OpenBao.

use std::future::{pending, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use baokit_core::SecretValue;
use baokit_service::providers::{BoxFuture, Changed, Found, Listed, Providers, Strategy};
use baokit_service::{Code, Error, Result};
use serde_json::json;

use super::scenario::CANARY_VALUE;

/// A read-only provider that counts its reads. A read returns a fixed token along with the requested reference and
/// version, and a list returns the prefix.
#[derive(Clone, Default)]
pub struct FakeProvider {
    reads: Arc<AtomicUsize>,
    fault: Option<Fault>,
}

#[derive(Clone, Copy)]
pub enum Fault {
    Fails,
    Hangs,
}

impl FakeProvider {
    pub fn with(fault: Fault) -> Self {
        Self { fault: Some(fault), ..Self::default() }
    }

    pub fn reads(&self) -> usize {
        self.reads.load(Ordering::SeqCst)
    }

    fn respond<'a, T: Send + 'a>(&self, response: Result<T>) -> BoxFuture<'a, Result<T>> {
        match self.fault {
            None => Box::pin(ready(response)),
            Some(Fault::Fails) => Box::pin(ready(Err(Error::new(Code::ProviderFailed).because("its disk is full")))),
            Some(Fault::Hangs) => Box::pin(pending()),
        }
    }
}

impl Strategy for FakeProvider {
    fn read<'a>(&'a self, reference: &'a str, version: Option<&'a str>) -> BoxFuture<'a, Result<Found>> {
        self.reads.fetch_add(1, Ordering::SeqCst);
        self.respond(Ok(Found::new(json!({"reference": reference, "version": version, "token": CANARY_VALUE}))))
    }

    fn write<'a>(&'a self, _: &'a str, _: SecretValue) -> BoxFuture<'a, Result<Changed>> {
        self.respond(Err(Error::new(Code::OperationNotSupported)))
    }

    fn list<'a>(&'a self, prefix: &'a str, _: usize, _: usize) -> BoxFuture<'a, Result<Listed>> {
        self.respond(Ok(Listed::new(vec![prefix.to_owned()], 1)))
    }
}

/// Registers `provider` under each of `names`.
pub fn providers(names: &[&str], provider: &FakeProvider) -> Providers {
    let with = |providers: Providers, name: &&str| providers.with(name, Arc::new(provider.clone())).unwrap();
    names.iter().fold(Providers::default(), with)
}
