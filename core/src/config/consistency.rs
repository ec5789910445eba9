//! The setting `consistency`.

/// Which changes a read, list or metadata call is guaranteed to see. The [cache](super::CacheConfig) has its own rules.
/// In both modes, an operation that changes a secret starts from the leader's state.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::config::{Consistency, Credential, Settings};
/// use baokit::uri::Provider;
///
/// # fn main() -> baokit_core::Result<()> {
/// let settings = Settings::builder(Provider::OpenBao)
///     .urls(["https://openbao.internal:8200"])
///     .credential(Credential::token("hvs.example"))
///     .consistency(Consistency::Session)
///     .build()?;
/// assert_eq!(settings.consistency().as_str(), "session");
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Consistency {
    /// A call sees every change that any client had completed before the call began, because the leader serves it.
    /// While the leader doesn't respond, standbys serve the call instead. Even then, it never returns an older version
    /// of a secret than this client has already seen.
    #[default]
    Leader,
    /// A call sees every change that this client has made or already seen. Standbys serve it, which spreads the load.
    Session,
}

impl Consistency {
    /// Returns `leader` or `session`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Session => "session",
        }
    }

    pub(super) fn parse(text: &str) -> Result<Self, &'static str> {
        let mode = [Self::Leader, Self::Session].into_iter().find(|mode| text.eq_ignore_ascii_case(mode.as_str()));
        mode.ok_or("it must be leader or session")
    }
}
