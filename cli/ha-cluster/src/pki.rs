//! The private CA and the nodes' certificates.
//!
//! `ca.crt` holds every CA that clients trust, and `ca.key` the keys of our own. While the CA is replaced, there are two
//! of each, the old one first.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData, date_time_ymd,
};
use x509_parser::certificate::X509Certificate;
use x509_parser::pem::parse_x509_pem;
use zeroize::Zeroizing;

use crate::folder::Folder;
use crate::node::NodeId;
use crate::{Error, Result, files};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// How long a CA is valid.
const AUTHORITY_DAYS: u32 = 3650;

/// When `up` adds the next CA to `ca.crt`, in days before the end of the old one. Programs that read the file only when
/// they start have the time until [`REPLACE_DAYS`].
const ADD_DAYS: u32 = 400;

/// When `up` replaces the CA, in days before its end.
const REPLACE_DAYS: u32 = 60;

/// How long a node's certificate is valid: browsers and Apple's systems refuse more than 398 days.
const NODE_DAYS: u32 = 365;

/// When `up` renews a node's certificate, in days before its end.
const RENEW_DAYS: u32 = 30;

/// Clocks differ.
const LEEWAY: Duration = Duration::from_secs(60 * 60);

/// The names under which every node is reached, and which the load balancer asks for.
const NAMES: [&str; 2] = ["127.0.0.1", "localhost"];

/// What the name of each CA of ours begins with.
const OURS: &str = "baokit ha-cluster ";

/// What was made.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Made {
    pub authority: bool,
    pub nodes: Vec<NodeId>,
}

/// Makes what is missing or broken, and renews the nodes' certificates before they expire.
pub(crate) fn ensure(folder: &Folder, name: &str, nodes: impl Iterator<Item = NodeId>) -> Result<Made> {
    let mut authorities = Authorities::load(folder)?;
    let mut made = Made { authority: authorities.own.is_empty(), nodes: Vec::new() };
    if made.authority {
        authorities.add(name)?;
    }
    // Every client knows the oldest one.
    let Some(oldest) = authorities.own.first() else { return Ok(made) };
    for id in nodes {
        if !authorities.trusted.iter().any(|authority| has_signed(authority, folder, id).unwrap_or(false)) {
            oldest.sign(folder, id)?;
            made.nodes.push(id);
        }
    }
    Ok(made)
}

/// What `up` has to do about the CA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Due {
    Nothing,
    /// The next one must be added to `ca.crt`.
    Add,
    /// The old one must be replaced.
    Replace,
}

/// The authorities of a cluster.
pub(crate) struct Authorities {
    folder: Folder,
    /// The certificates in `ca.crt`, without those that have expired.
    trusted: Vec<String>,
    /// Those of them whose keys are there, the oldest first.
    own: Vec<Authority>,
    /// `ca.key` begins with a key whose certificate is gone from `ca.crt`.
    has_old_key: bool,
}

/// A CA with its key.
pub(crate) struct Authority {
    pub pem: String,
    key: Zeroizing<String>,
    issuer: Issuer<'static, KeyPair>,
}

impl Authorities {
    pub(crate) fn load(folder: &Folder) -> Result<Self> {
        let certificates = files::read(&folder.ca())?.unwrap_or_default();
        let keys = files::read(&folder.ca_key())?.map(Zeroizing::new).unwrap_or_default();
        let is_valid = |pem: &&str| read(pem, |it| it.validity().is_valid()).unwrap_or(false);
        let mut trusted: Vec<String> = Vec::new();
        for pem in blocks(&certificates).into_iter().filter(is_valid).map(to_line) {
            if !trusted.contains(&pem) {
                trusted.push(pem);
            }
        }
        let keys = blocks(&keys);
        let with_key = |pem: &String| keys.iter().find_map(|key| Authority::of(pem, key));
        let own: Vec<Authority> = trusted.iter().filter_map(with_key).collect();
        let first = keys.first().filter(|_| keys.len() > 1);
        let has_old_key = first.is_some_and(|key| !own.iter().any(|authority| authority.key.trim() == key.trim()));
        Ok(Self { folder: folder.clone(), trusted, own, has_old_key })
    }

    pub(crate) fn due(&self) -> Due {
        let ends_within = |pem: &String, days| is_valid_after(pem, DAY * days) != Some(true);
        match self.trusted.iter().find(|pem| self.is_ours(pem)) {
            // Its key was lost.
            Some(oldest) if !self.own.iter().any(|authority| authority.pem == *oldest) => Due::Replace,
            Some(oldest) if ends_within(oldest, REPLACE_DAYS) => Due::Replace,
            Some(oldest) if ends_within(oldest, ADD_DAYS) && !self.is_changing() => Due::Add,
            _ => Due::Nothing,
        }
    }

    /// Whether `ca.crt` holds both the old CA and the new one.
    pub(crate) fn is_changing(&self) -> bool {
        self.trusted.iter().filter(|pem| self.is_ours(pem)).count() > 1
    }

    /// Whether a change was interrupted just before its end: only HAProxy may still trust the old CA.
    pub(crate) fn has_changed(&self) -> bool {
        self.has_old_key && !self.is_changing()
    }

    fn is_ours(&self, pem: &str) -> bool {
        let name = |it: &X509Certificate<'_>| {
            it.subject().iter_common_name().any(|name| name.as_str().is_ok_and(|name| name.starts_with(OURS)))
        };
        self.own.iter().any(|authority| authority.pem == pem) || read(pem, name).unwrap_or(false)
    }

    /// Adds a new CA, which clients trust from now on, and which signs nothing yet.
    pub(crate) fn add(&mut self, name: &str) -> Result<()> {
        let new = Authority::make(name, AUTHORITY_DAYS)?;
        let keys: Vec<&str> = self.own.iter().chain([&new]).map(|authority| authority.key.as_str()).collect();
        // A key without a certificate does no harm, if this is interrupted.
        files::replace(&self.folder.ca_key(), Zeroizing::new(keys.concat()).as_bytes())?;
        self.trusted.push(new.pem.clone());
        files::replace(&self.folder.ca(), self.trusted.concat().as_bytes())?;
        self.own.push(new);
        Ok(())
    }

    /// The one that signs the nodes' certificates once the change is over.
    pub(crate) fn newest(&self) -> Result<&Authority> {
        let next = "run `up`, which makes what is missing";
        self.own.last().ok_or_else(|| Error::new(format!("{} holds no CA", self.folder.ca().display()), next))
    }

    /// Removes all of ours but the newest from `ca.crt`. Certificates that the user has added stay.
    pub(crate) fn remove_old(&self) -> Result<()> {
        let newest = self.newest()?;
        let stays = |pem: &&String| **pem == newest.pem || !self.is_ours(pem);
        let stay: String = self.trusted.iter().filter(stays).map(String::as_str).collect();
        files::replace(&self.folder.ca(), stay.as_bytes())
    }

    /// Removes the old key as well, which ends the change.
    pub(crate) fn remove_old_key(&self) -> Result<()> {
        files::replace(&self.folder.ca_key(), self.newest()?.key.as_bytes())
    }
}

impl Authority {
    /// The CA of this certificate, if the key is its own.
    fn of(pem: &str, key: &str) -> Option<Self> {
        let pair = KeyPair::from_pem(key).ok()?;
        if !read(pem, |it| it.public_key().raw == pair.subject_public_key_info())? {
            return None;
        }
        let issuer = Issuer::from_ca_cert_pem(pem, pair).ok()?;
        Some(Self { pem: pem.to_owned(), key: Zeroizing::new(to_line(key)), issuer })
    }

    fn make(name: &str, days: u32) -> Result<Self> {
        let make = || -> Result<_, rcgen::Error> {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::CommonName, format!("{OURS}{name}"));
            // Some programs look for a CA by its name alone.
            let since = (date_time_ymd(1970, 1, 1) + now()).date();
            params.distinguished_name.push(DnType::OrganizationalUnitName, format!("CA of {since}"));
            params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
            params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
            set_dates(&mut params, days);
            let key = KeyPair::generate()?;
            let secret = Zeroizing::new(key.serialize_pem());
            Ok((CertifiedIssuer::self_signed(params, key)?.pem(), secret))
        };
        let (pem, key) = make().map_err(|error| failed("the private CA", &error))?;
        Self::of(&to_line(&pem), &key)
            .ok_or_else(|| Error::new("the private CA that was made can't be used", "please report this"))
    }

    /// Whether a node's certificate is of this CA, fits the node's key, and is valid for long enough.
    pub(crate) fn has_signed(&self, folder: &Folder, id: NodeId) -> Result<bool> {
        has_signed(&self.pem, folder, id)
    }

    /// The last day on which it is valid.
    pub(crate) fn last_day(&self) -> String {
        read(&self.pem, last_day).unwrap_or_default()
    }

    /// Makes a node's key and certificate. A running node shows them once it has got SIGHUP.
    pub(crate) fn sign(&self, folder: &Folder, id: NodeId) -> Result<()> {
        let make = || -> Result<_, rcgen::Error> {
            let mut params = CertificateParams::new(NAMES.map(str::to_owned))?;
            params.distinguished_name.push(DnType::CommonName, id.to_string());
            params.is_ca = IsCa::ExplicitNoCa;
            params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
            params.use_authority_key_identifier_extension = true;
            set_dates(&mut params, NODE_DAYS);
            let key = KeyPair::generate()?;
            Ok((params.signed_by(&key, &self.issuer)?.pem(), Zeroizing::new(key.serialize_pem())))
        };
        let (pem, secret) = make().map_err(|error| failed(&format!("the certificate of {id}"), &error))?;
        // If only one of them is written, they don't fit, and the next command makes both anew.
        let node = folder.node(id);
        files::replace(&node.key(), secret.as_bytes())?;
        files::replace(&node.certificate(), pem.as_bytes())
    }
}

/// The CAs in `ca.crt`, each by its number and its last day. HAProxy's configuration names them, because HAProxy reads
/// the file only when it loads its configuration.
pub(crate) fn list(folder: &Folder) -> String {
    let text = files::read(&folder.ca()).ok().flatten().unwrap_or_default();
    let name = |pem| read(pem, |it| format!("{} until {}", it.raw_serial_as_string(), last_day(it)));
    blocks(&text).into_iter().filter_map(name).collect::<Vec<_>>().join(", ")
}

pub(crate) fn last_day(certificate: &X509Certificate<'_>) -> String {
    certificate.validity().not_after.to_datetime().date().to_string()
}

/// The PEM blocks in a text, whatever stands before them.
fn blocks(text: &str) -> Vec<&str> {
    let begins: Vec<usize> = text.match_indices("-----BEGIN ").map(|(at, _)| at).collect();
    let ends = begins.iter().skip(1).copied().chain([text.len()]);
    begins.iter().zip(ends).filter_map(|(begin, end)| text.get(*begin..end)).collect()
}

fn to_line(block: &str) -> String {
    format!("{}\n", block.trim_end())
}

fn read<T>(pem: &str, read: impl FnOnce(&X509Certificate<'_>) -> T) -> Option<T> {
    let (_, pem) = parse_x509_pem(pem.as_bytes()).ok()?;
    Some(read(&pem.parse_x509().ok()?))
}

fn failed(what: &str, error: &rcgen::Error) -> Error {
    Error::new(format!("could not make {what}: {error}"), "see whether the folder is in order, then run `up` again")
}

fn set_dates(params: &mut CertificateParams, days: u32) {
    let now = date_time_ymd(1970, 1, 1) + now();
    params.not_before = now - LEEWAY;
    params.not_after = now + DAY * days;
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Whether a certificate is valid now and after this time.
fn is_valid_after(pem: &str, time: Duration) -> Option<bool> {
    let then = i64::try_from((now() + time).as_secs()).ok()?;
    read(pem, |it| it.validity().is_valid() && then < it.validity().not_after.timestamp())
}

fn has_signed(authority: &str, folder: &Folder, id: NodeId) -> Result<bool> {
    let node = folder.node(id);
    let (Some(pem), Some(key)) = (files::read(&node.certificate())?, files::read(&node.key())?.map(Zeroizing::new))
    else {
        return Ok(false);
    };
    let fits = || -> Option<bool> {
        let key = KeyPair::from_pem(&key).ok()?.subject_public_key_info();
        let is_signed = |it: &X509Certificate<'_>| {
            let by = |authority: &X509Certificate<'_>| it.verify_signature(Some(authority.public_key())).is_ok();
            it.public_key().raw == key && read(authority, by).unwrap_or(false)
        };
        Some(read(&pem, is_signed)? && is_valid_after(&pem, DAY * RENEW_DAYS)?)
    };
    Ok(fits().unwrap_or(false))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn ids() -> Vec<NodeId> {
        (1..=3).map(|number| NodeId::new(number).unwrap()).collect()
    }

    /// A folder for one test, which goes away with the value.
    struct Place(Folder);

    impl Place {
        fn new(name: &str) -> Self {
            let path = std::env::temp_dir().join(format!("ha-cluster-pki-{}-{name}", std::process::id()));
            let folder = Folder::make(&path).unwrap();
            ids().into_iter().for_each(|id| folder.make_node(id).unwrap());
            Self(folder)
        }

        fn ensure(&self) -> Made {
            ensure(&self.0, "test", ids().into_iter()).unwrap()
        }

        fn load(&self) -> Authorities {
            Authorities::load(&self.0).unwrap()
        }

        /// How many certificates and keys of CAs there are.
        fn count(&self) -> (usize, usize) {
            let count = |path| blocks(&fs::read_to_string(path).unwrap()).len();
            (count(self.0.ca()), count(self.0.ca_key()))
        }
    }

    impl Drop for Place {
        fn drop(&mut self) {
            let _ = fs::remove_dir_all(self.0.path());
        }
    }

    #[test]
    fn certificates_are_made_once_and_anew_where_they_are_broken() {
        let place = Place::new("once");
        let folder = &place.0;
        assert_eq!(place.ensure(), Made { authority: true, nodes: ids() });
        assert_eq!(place.ensure(), Made::default());

        let two = folder.node(ids()[1]);
        fs::write(two.certificate(), "broken").unwrap();
        assert_eq!(place.ensure(), Made { authority: false, nodes: vec![ids()[1]] });
        // Another node's certificate does not belong to this key.
        fs::copy(folder.node(ids()[0]).certificate(), two.certificate()).unwrap();
        assert_eq!(place.ensure(), Made { authority: false, nodes: vec![ids()[1]] });
        fs::remove_file(two.key()).unwrap();
        assert_eq!(place.ensure(), Made { authority: false, nodes: vec![ids()[1]] });
        assert_eq!(place.load().due(), Due::Nothing);
    }

    #[test]
    fn a_lost_key_of_the_ca_cuts_nobody_off() {
        let place = Place::new("lost");
        place.ensure();
        let old = fs::read_to_string(place.0.ca()).unwrap();
        fs::remove_file(place.0.ca_key()).unwrap();
        assert_eq!(place.ensure(), Made { authority: true, nodes: Vec::new() });
        assert!(fs::read_to_string(place.0.ca()).unwrap().starts_with(&old));
        assert_eq!(place.load().due(), Due::Replace);
        place.load().remove_old().unwrap();
        assert_eq!((place.count(), place.load().due()), ((1, 1), Due::Nothing));
        // Now nobody trusts them any more.
        assert_eq!(place.ensure(), Made { authority: false, nodes: ids() });
    }

    #[test]
    fn a_change_goes_on_wherever_it_was_interrupted() {
        let place = Place::new("change");
        place.ensure();
        let read = |path| fs::read_to_string(path).unwrap();
        let (old, old_key) = (read(place.0.ca()), read(place.0.ca_key()));
        place.load().add("test").unwrap();
        let (both, both_keys) = (read(place.0.ca()), read(place.0.ca_key()));
        assert_eq!(place.count(), (2, 2));
        assert!(place.load().is_changing() && !place.load().has_changed());
        assert_eq!(place.ensure(), Made::default(), "the nodes keep what all clients trust");
        assert!(!place.load().newest().unwrap().has_signed(&place.0, ids()[0]).unwrap());

        // The keys were written, and the certificates not yet.
        fs::write(place.0.ca(), &old).unwrap();
        assert!(!place.load().is_changing() && !place.load().has_changed());
        assert_eq!(place.load().newest().unwrap().key.as_str(), old_key);
        place.load().add("test").unwrap();
        assert_eq!(place.count(), (2, 2));

        // At the end: the certificates were written, and the keys not yet. Whoever added a CA twice is forgiven.
        fs::write(place.0.ca(), format!("{both}{both}")).unwrap();
        fs::write(place.0.ca_key(), &both_keys).unwrap();
        place.load().remove_old().unwrap();
        assert_eq!((place.count(), read(place.0.ca())), ((1, 2), both.replace(&old, "")));
        assert!(place.load().has_changed());
        place.load().remove_old_key().unwrap();
        assert!(!place.load().has_changed() && !place.load().is_changing());
        assert_eq!(place.count(), (1, 1));
    }

    #[test]
    fn a_ca_of_the_user_stays_trusted_and_files_may_come_from_windows() {
        let place = Place::new("theirs");
        place.ensure();
        let theirs = rcgen::generate_simple_self_signed(["other".to_owned()]).unwrap().cert.pem();
        let text = fs::read_to_string(place.0.ca()).unwrap();
        fs::write(place.0.ca(), format!("\u{feff}{text}{theirs}").replace('\n', "\r\n")).unwrap();
        assert_eq!((place.ensure(), place.load().due()), (Made::default(), Due::Nothing));
        assert!(!place.load().is_changing());
        place.load().add("test").unwrap();
        place.load().remove_old().unwrap();
        place.load().remove_old_key().unwrap();
        assert_eq!(place.count(), (2, 1));
        assert!(list(&place.0).contains(", "), "{}", list(&place.0));
    }

    #[test]
    fn a_ca_that_ends_soon_is_replaced_in_two_steps() {
        let place = Place::new("due");
        for (days, due) in [(402, Due::Nothing), (399, Due::Add), (59, Due::Replace)] {
            let authority = Authority::make("test", days).unwrap();
            fs::write(place.0.ca(), &authority.pem).unwrap();
            fs::write(place.0.ca_key(), authority.key.as_str()).unwrap();
            assert_eq!(place.load().due(), due, "{days}");
        }
        place.load().add("test").unwrap();
        assert_eq!(place.load().due(), Due::Replace);
        place.load().remove_old().unwrap();
        assert_eq!(place.load().due(), Due::Nothing);
    }

    #[test]
    fn a_certificate_is_renewed_before_it_ends() {
        let place = Place::new("expiry");
        place.ensure();
        let pem = fs::read_to_string(place.0.node(ids()[0]).certificate()).unwrap();
        assert_eq!(is_valid_after(&pem, DAY * RENEW_DAYS), Some(true));
        assert_eq!(is_valid_after(&pem, DAY * NODE_DAYS), Some(false));
    }
}
