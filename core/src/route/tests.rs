//! The table of [`LeaderAccess::for_session`].

use super::leader::StandbyMode::{Absent, Forward, Hidden, Serve, Unknown};
use super::*;
use crate::config::{Credential, Settings};
use crate::session::index::IndexRequirement;
use crate::uri::Provider;

/// What responses have shown of the server's index.
#[derive(Clone, Copy, Debug)]
enum Index {
    NotYet,
    Missing,
    OpenBao,
    /// Vault Enterprise's index, which can't be decoded.
    Opaque,
}

fn access(standbys: StandbyMode, index: Index, nodes: usize) -> LeaderAccess {
    let urls = (1..=nodes).map(|port| format!("http://127.0.0.1:{port}"));
    let settings = Settings::builder(Provider::OpenBao).urls(urls).credential(Credential::token("t")).build().unwrap();
    let mut session = Session::new(&settings, None, crate::host::Platform::default());
    session.leader.set_standby_mode(standbys);
    match index {
        Index::NotYet => {}
        Index::Missing => session.index.record_missing_index(),
        Index::OpenBao => {
            session.index.record_response_index(
                "eyJjbHVzdGVyIjoiYyIsInZhbHVlIjoiOCJ9",
                None,
                IndexRequirement::AllNodes,
            );
        }
        Index::Opaque => {
            session.index.record_response_index("opaque", None, IndexRequirement::AllNodes);
        }
    }
    LeaderAccess::for_session(&session)
}

#[test]
fn leader_access_follows_from_standbys_index_and_addresses() {
    let any_index = &[Index::NotYet, Index::Missing, Index::Opaque][..];
    let table: [(&[StandbyMode], &[Index], [LeaderAccess; 2]); 6] = [
        // Standbys, index, and the access with one address and with a list.
        (&[Unknown, Absent, Forward, Serve, Hidden], &[Index::OpenBao], [LeaderAccess::Forwarded; 2]),
        (&[Absent, Forward], any_index, [LeaderAccess::AnyNode; 2]),
        (&[Unknown], any_index, [LeaderAccess::Unknown; 2]),
        (&[Serve], &[Index::NotYet], [LeaderAccess::Unknown; 2]),
        (&[Serve], &[Index::Missing, Index::Opaque], [LeaderAccess::WrappedOnly, LeaderAccess::Listed]),
        (&[Hidden], any_index, [LeaderAccess::WrappedOnly; 2]),
    ];
    for (all_standbys, indexes, expected) in table {
        for (standbys, index) in all_standbys.iter().flat_map(|it| indexes.iter().map(move |index| (*it, *index))) {
            assert_eq!([1, 3].map(|nodes| access(standbys, index, nodes)), expected, "{standbys:?} {index:?}");
        }
    }
}
