//! The setting `consistency`.

/// Which changes a read, list or metadata call is guaranteed to see. The [cache](super::CacheConfig) has its own rules,
/// and a change starts from the leader's state in both modes.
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
    /// Every change that any client had completed before the call began. The leader serves the call. While it doesn't
    /// respond, standbys serve, but never an older version of a secret than this client has seen.
    #[default]
    Leader,
    /// Every change that this client has made or seen. Standbys serve the call, which spreads the load.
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
