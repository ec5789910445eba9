//! Core's rules for connection pools, which the JVM's `KeptDataSource` applies.

use std::sync::Arc;

use baokit_core::pool;

use crate::error::Result;
use crate::host::FfiHost;
use crate::timeout::Seconds;

/// A kept credential as one connection pool uses it.
#[derive(uniffi::Object)]
pub struct PoolCredential(pub(crate) pool::PoolCredential<FfiHost>);

/// The user and password of one connection.
#[derive(uniffi::Object)]
pub struct PoolLogin(pool::Login);

/// The failed logins of one connection.
#[derive(uniffi::Object)]
pub struct PoolAttempts(pool::Attempts);

/// What to do with an open connection before the application gets it.
#[derive(uniffi::Enum)]
pub enum PoolCheckout {
    /// Hand it out.
    Use,
    /// Run the check query first.
    Check,
    /// Close it.
    Close,
}

#[uniffi::export]
#[allow(missing_docs, reason = "core documents these methods")]
impl PoolCredential {
    pub fn check_query(&self) -> String {
        pool::CHECK_QUERY.to_owned()
    }

    pub fn maintenance_interval(&self) -> Seconds {
        Seconds(pool::MAINTENANCE_INTERVAL)
    }

    pub fn ownership_query(&self) -> String {
        pool::OWNERSHIP_QUERY.to_owned()
    }

    pub fn switched_role_query(&self) -> String {
        pool::SWITCHED_ROLE_QUERY.to_owned()
    }

    pub fn probe_timeout(&self) -> Seconds {
        Seconds(pool::PROBE_TIMEOUT)
    }

    pub fn is_rejected_login(&self, sqlstate: Option<String>, message: &str) -> bool {
        pool::is_rejected_login(sqlstate.as_deref(), message)
    }

    pub fn login(&self) -> Result<Option<Arc<PoolLogin>>> {
        Ok(self.0.login()?.map(PoolLogin).map(Arc::new))
    }

    pub fn probe(&self) -> Result<Option<Arc<PoolLogin>>> {
        Ok(self.0.probe()?.map(PoolLogin).map(Arc::new))
    }

    pub fn probe_failed(&self) {
        self.0.probe_failed();
    }

    pub fn accept(&self, login: &PoolLogin) {
        self.0.accept(&login.0);
    }

    pub fn attempts(&self) -> PoolAttempts {
        PoolAttempts(pool::Attempts::default())
    }

    pub async fn recover(&self, attempts: &PoolAttempts, rejected: Option<Arc<PoolLogin>>) -> Result<()> {
        Ok(self.0.recover(&attempts.0, rejected.as_ref().map(|login| &login.0)).await?)
    }

    pub fn check_out(&self, login: &PoolLogin) -> Result<PoolCheckout> {
        Ok(match self.0.check_out(&login.0)? {
            pool::Checkout::Use => PoolCheckout::Use,
            pool::Checkout::Check => PoolCheckout::Check,
            pool::Checkout::Close => PoolCheckout::Close,
        })
    }

    pub fn check_failed(&self) {
        self.0.check_failed();
    }

    pub fn oldest_generation(&self) -> Result<u64> {
        Ok(self.0.oldest_generation()?)
    }

    pub fn ownership_check(&self) -> Option<Arc<PoolLogin>> {
        self.0.ownership_check().map(PoolLogin).map(Arc::new)
    }

    pub fn record_ownership(&self, login: &PoolLogin, session_user: &str, objects: u64) {
        self.0.record_ownership(&login.0, session_user, objects);
    }
}

#[uniffi::export]
#[allow(missing_docs, reason = "core documents these methods")]
impl PoolLogin {
    pub fn username(&self) -> String {
        self.0.username().to_owned()
    }

    pub fn expose_password(&self) -> String {
        self.0.expose_password().to_owned()
    }

    pub fn query_failed(&self, sqlstate: &str) -> bool {
        self.0.query_failed(sqlstate)
    }
}
