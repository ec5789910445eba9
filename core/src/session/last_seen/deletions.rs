//! The versions of one secret that a client has seen deleted, undeleted or destroyed.

use crate::call::Availability;

/// The number of versions per secret that are tracked. OpenBao keeps 10 by default.
pub(super) const MAX_VERSIONS: usize = 16;

#[derive(Clone, Copy, Debug)]
struct Deletion {
    version: u64,
    availability: Availability,
    /// The [revision](super::SeenVersions::revision) at which this was recorded.
    revision: u64,
}

/// The last seen availability of each tracked version, oldest observation first.
#[derive(Clone, Debug, Default)]
pub(super) struct Deletions(Vec<Deletion>);

impl Deletions {
    pub fn get(&self, version: u64) -> Option<Availability> {
        self.find(version).map(|known| known.availability)
    }

    /// Returns `true` if `availability`, the result of a read that started at `revision`, is later than what is known
    /// of `version`.
    pub fn is_outdated_by(&self, version: u64, availability: Availability, revision: u64) -> bool {
        // Every version starts live, so it needs no entry until it is deleted or destroyed.
        let Some(known) = self.find(version) else { return availability.is_gone() };
        // A deletion can be undone, so of two overlapping results, only a destruction is certainly the later one.
        let is_later = known.revision <= revision || availability == Availability::Destroyed;
        // A lagging node may still show a destroyed version as deleted.
        let is_lagging = (known.availability, availability) == (Availability::Destroyed, Availability::Deleted);
        availability != known.availability && is_later && !is_lagging
    }

    /// Records the availability of `version`. If there is no room, forgets the oldest observation, but never that of
    /// the secret's `newest` version, which most reads request.
    pub fn set(&mut self, version: u64, availability: Availability, revision: u64, newest: u64) {
        self.0.retain(|known| known.version != version);
        if self.0.len() >= MAX_VERSIONS
            && let Some(oldest) = self.0.iter().position(|known| known.version != newest)
        {
            self.0.remove(oldest);
        }
        self.0.push(Deletion { version, availability, revision });
    }

    fn find(&self, version: u64) -> Option<&Deletion> {
        self.0.iter().find(|known| known.version == version)
    }
}
