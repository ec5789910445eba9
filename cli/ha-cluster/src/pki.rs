//! The private CA and the node certificates.
//!
//! `ca.crt` contains every CA that clients trust, and `ca.key` the keys of the cluster's own CAs. During a rotation,
//! each file has two entries, the old one first.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, date_time_ymd,
};
use x509_parser::certificate::X509Certificate;
use x509_parser::pem::parse_x509_pem;
use zeroize::Zeroizing;

use crate::folder::Folder;
use crate::node::NodeId;
use crate::{Error, Result, files};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The validity period of a CA.
const CA_DAYS: u32 = 3650;

/// How many days before the CA expires `up` adds the next one to `ca.crt`. Applications that read the file only at
/// startup must restart before the old CA is replaced; see [`REPLACE_DAYS`].
const ADD_DAYS: u32 = 400;

/// How many days before the CA expires `up` replaces it.
const REPLACE_DAYS: u32 = 60;

/// The validity period of a node certificate. Browsers and Apple platforms reject more than 398 days.
const NODE_DAYS: u32 = 365;

/// How many days before a node certificate expires `up` renews it.
const RENEW_DAYS: u32 = 30;

/// How far certificates are backdated to allow for clock skew.
const LEEWAY: Duration = Duration::from_secs(60 * 60);

/// The subject alternative names of every node, including the one that the load balancer verifies.
const NAMES: [&str; 2] = ["127.0.0.1", "localhost"];

/// The common name prefix of the CAs that ha-cluster creates.
const CA_NAME_PREFIX: &str = "baokit ha-cluster ";

/// The certificates that [`ensure`] generated.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Generated {
    pub ca: bool,
    pub nodes: Vec<NodeId>,
}

/// Generates missing or invalid certificates, and renews node certificates before they expire.
pub(crate) fn ensure(folder: &Folder, name: &str, nodes: impl Iterator<Item = NodeId>) -> Result<Generated> {
    let mut cas = CaSet::load(folder)?;
    let mut generated = Generated { ca: cas.own.is_empty(), nodes: Vec::new() };
    if generated.ca {
        cas.add(name)?;
    }
    // Sign with the oldest CA, which every client already trusts.
    let Some(oldest) = cas.own.first() else { return Ok(generated) };
    for id in nodes {
        if !cas.trusted.iter().any(|ca| has_signed(ca, folder, id).unwrap_or(false)) {
            oldest.sign(folder, id)?;
            generated.nodes.push(id);
        }
    }
    Ok(generated)
}

/// The CA rotation step that `up` must perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Due {
    Nothing,
    /// Add the next CA to `ca.crt`.
    Add,
    /// Replace the old CA.
    Replace,
}

/// The CAs of a cluster.
pub(crate) struct CaSet {
    folder: Folder,
    /// The unexpired certificates in `ca.crt`.
    trusted: Vec<String>,
    /// The trusted CAs whose keys are available, oldest first.
    own: Vec<Ca>,
    /// Whether `ca.key` starts with a key whose certificate has been removed from `ca.crt`.
    has_old_key: bool,
}

/// A CA with its key.
pub(crate) struct Ca {
    pub pem: String,
    key: Zeroizing<String>,
    issuer: Issuer<'static, KeyPair>,
}

impl CaSet {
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
        let with_key = |pem: &String| keys.iter().find_map(|key| Ca::of(pem, key));
        let own: Vec<Ca> = trusted.iter().filter_map(with_key).collect();
        let first = keys.first().filter(|_| keys.len() > 1);
        let has_old_key = first.is_some_and(|key| !own.iter().any(|ca| ca.key.trim() == key.trim()));
        Ok(Self { folder: folder.clone(), trusted, own, has_old_key })
    }

    pub(crate) fn due(&self) -> Due {
        let expires_within = |pem: &String, days| is_valid_after(pem, DAY * days) != Some(true);
        match self.trusted.iter().find(|pem| self.is_ours(pem)) {
            // Replace the oldest CA if its key was lost, because it can no longer renew node certificates.
            Some(oldest) if !self.own.iter().any(|ca| ca.pem == *oldest) => Due::Replace,
            Some(oldest) if expires_within(oldest, REPLACE_DAYS) => Due::Replace,
            Some(oldest) if expires_within(oldest, ADD_DAYS) && !self.is_changing() => Due::Add,
            _ => Due::Nothing,
        }
    }

    /// Returns `true` if `ca.crt` contains both the old and the new CA.
    pub(crate) fn is_changing(&self) -> bool {
        self.trusted.iter().filter(|pem| self.is_ours(pem)).count() > 1
    }

    /// Returns `true` if a rotation was interrupted in its last step, when only HAProxy may still trust the old CA.
    pub(crate) fn has_changed(&self) -> bool {
        self.has_old_key && !self.is_changing()
    }

    fn is_ours(&self, pem: &str) -> bool {
        let name = |it: &X509Certificate<'_>| {
            it.subject().iter_common_name().any(|name| name.as_str().is_ok_and(|name| name.starts_with(CA_NAME_PREFIX)))
        };
        self.own.iter().any(|ca| ca.pem == pem) || read(pem, name).unwrap_or(false)
    }

    /// Generates a new CA and adds it to `ca.crt`, without issuing any certificates from it.
    pub(crate) fn add(&mut self, name: &str) -> Result<()> {
        let new = Ca::generate(name, CA_DAYS)?;
        let keys: Vec<&str> = self.own.iter().chain([&new]).map(|ca| ca.key.as_str()).collect();
        // Write the key first: if this is interrupted, a key without a certificate is harmless.
        files::replace(&self.folder.ca_key(), Zeroizing::new(keys.concat()).as_bytes())?;
        self.trusted.push(new.pem.clone());
        files::replace(&self.folder.ca(), self.trusted.concat().as_bytes())?;
        self.own.push(new);
        Ok(())
    }

    /// Returns the CA that issues the node certificates after the rotation.
    pub(crate) fn newest(&self) -> Result<&Ca> {
        let next = "run `up` to create it";
        self.own.last().ok_or_else(|| Error::new(format!("{} contains no CA", self.folder.ca().display()), next))
    }

    /// Removes the cluster's older CAs from `ca.crt`. Certificates added by the user are kept.
    pub(crate) fn remove_old(&self) -> Result<()> {
        let newest = self.newest()?;
        let stays = |pem: &&String| **pem == newest.pem || !self.is_ours(pem);
        let stay: String = self.trusted.iter().filter(stays).map(String::as_str).collect();
        files::replace(&self.folder.ca(), stay.as_bytes())
    }

    /// Removes the old key, which completes the rotation.
    pub(crate) fn remove_old_key(&self) -> Result<()> {
        files::replace(&self.folder.ca_key(), self.newest()?.key.as_bytes())
    }
}

impl Ca {
    /// Pairs a CA certificate with its key. Returns `None` if either is invalid or they don't match.
    fn of(pem: &str, key: &str) -> Option<Self> {
        let pair = KeyPair::from_pem(key).ok()?;
        if !read(pem, |it| it.public_key().raw == pair.subject_public_key_info())? {
            return None;
        }
        let issuer = Issuer::from_ca_cert_pem(pem, pair).ok()?;
        Some(Self { pem: pem.to_owned(), key: Zeroizing::new(to_line(key)), issuer })
    }

    fn generate(name: &str, days: u32) -> Result<Self> {
        let generate = || -> Result<_, rcgen::Error> {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::CommonName, format!("{CA_NAME_PREFIX}{name}"));
            // Some TLS clients look up a CA by subject alone, so add the date to make it unique.
            let since = (date_time_ymd(1970, 1, 1) + now()).date();
            params.distinguished_name.push(DnType::OrganizationalUnitName, format!("CA of {since}"));
            params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
            params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
            set_dates(&mut params, days);
            let key = generate_key()?;
            let secret = Zeroizing::new(key.serialize_pem());
            Ok((CertifiedIssuer::self_signed(params, key)?.pem(), secret))
        };
        let (pem, key) = generate().map_err(|error| failed("the private CA", &error))?;
        Self::of(&to_line(&pem), &key)
            .ok_or_else(|| Error::new("the generated CA is unusable", "please report this bug"))
    }

    /// Returns `true` if the node's certificate is from this CA, matches the node's key, and is not due for renewal.
    pub(crate) fn has_signed(&self, folder: &Folder, id: NodeId) -> Result<bool> {
        has_signed(&self.pem, folder, id)
    }

    /// Returns the expiry date.
    pub(crate) fn last_day(&self) -> String {
        read(&self.pem, last_day).unwrap_or_default()
    }

    /// Generates a node's key and certificate. A running node loads them on SIGHUP.
    pub(crate) fn sign(&self, folder: &Folder, id: NodeId) -> Result<()> {
        let generate = || -> Result<_, rcgen::Error> {
            let mut params = CertificateParams::new(NAMES.map(str::to_owned))?;
            params.distinguished_name.push(DnType::CommonName, id.to_string());
            params.is_ca = IsCa::ExplicitNoCa;
            params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
            params.use_authority_key_identifier_extension = true;
            set_dates(&mut params, NODE_DAYS);
            let key = generate_key()?;
            Ok((params.signed_by(&key, &self.issuer)?.pem(), Zeroizing::new(key.serialize_pem())))
        };
        let (pem, secret) = generate().map_err(|error| failed(&format!("the certificate of {id}"), &error))?;
        // If only one file gets written, the two don't match, and the next command regenerates both.
        let node = folder.node(id);
        files::replace(&node.key(), secret.as_bytes())?;
        files::replace(&node.certificate(), pem.as_bytes())
    }
}

/// Generates a P-256 key. rcgen's default, P-384, has slower handshakes, and Envoy's defaults reject it.
fn generate_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

/// Lists the CAs in `ca.crt` by serial number and expiry date. The list goes into HAProxy's configuration, because
/// HAProxy reads `ca.crt` only when it loads its configuration.
pub(crate) fn list(folder: &Folder) -> String {
    let text = files::read(&folder.ca()).ok().flatten().unwrap_or_default();
    let name = |pem| read(pem, |it| format!("{} until {}", it.raw_serial_as_string(), last_day(it)));
    blocks(&text).into_iter().filter_map(name).collect::<Vec<_>>().join(", ")
}

pub(crate) fn last_day(certificate: &X509Certificate<'_>) -> String {
    certificate.validity().not_after.to_datetime().date().to_string()
}

/// Splits `text` into PEM blocks, ignoring anything before the first.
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
    Error::new(format!("could not generate {what}: {error}"), "check the cluster's folder, then run `up` again")
}

fn set_dates(params: &mut CertificateParams, days: u32) {
    let now = date_time_ymd(1970, 1, 1) + now();
    params.not_before = now - LEEWAY;
    params.not_after = now + DAY * days;
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Checks whether a certificate is valid now and will still be valid after `time`. Returns `None` if it is malformed.
fn is_valid_after(pem: &str, time: Duration) -> Option<bool> {
    let then = i64::try_from((now() + time).as_secs()).ok()?;
    read(pem, |it| it.validity().is_valid() && then < it.validity().not_after.timestamp())
}

fn has_signed(ca: &str, folder: &Folder, id: NodeId) -> Result<bool> {
    let node = folder.node(id);
    let (Some(pem), Some(key)) = (files::read(&node.certificate())?, files::read(&node.key())?.map(Zeroizing::new))
    else {
        return Ok(false);
    };
    let fits = || -> Option<bool> {
        let key = KeyPair::from_pem(&key).ok()?.subject_public_key_info();
        let is_signed = |it: &X509Certificate<'_>| {
            let by = |ca: &X509Certificate<'_>| it.verify_signature(Some(ca.public_key())).is_ok();
            it.public_key().raw == key && read(ca, by).unwrap_or(false)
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

    /// A temporary cluster folder that is removed on drop.
    struct TestDir(Folder);

    impl TestDir {
        fn new(name: &str) -> Self {
            let path = std::env::temp_dir().join(format!("ha-cluster-pki-{}-{name}", std::process::id()));
            let folder = Folder::create(&path).unwrap();
            ids().into_iter().for_each(|id| folder.create_node(id).unwrap());
            Self(folder)
        }

        fn ensure(&self) -> Generated {
            ensure(&self.0, "test", ids().into_iter()).unwrap()
        }

        fn load(&self) -> CaSet {
            CaSet::load(&self.0).unwrap()
        }

        /// Returns the number of CA certificates and CA keys.
        fn count(&self) -> (usize, usize) {
            let count = |path| blocks(&fs::read_to_string(path).unwrap()).len();
            (count(self.0.ca()), count(self.0.ca_key()))
        }
    }

    impl Drop for TestDir {
        fn drop(&mut self) {
            let _ = fs::remove_dir_all(self.0.path());
        }
    }

    #[test]
    fn certificates_are_regenerated_only_when_invalid() {
        let dir = TestDir::new("once");
        let folder = &dir.0;
        assert_eq!(dir.ensure(), Generated { ca: true, nodes: ids() });
        assert_eq!(dir.ensure(), Generated::default());

        let two = folder.node(ids()[1]);
        fs::write(two.certificate(), "broken").unwrap();
        assert_eq!(dir.ensure(), Generated { ca: false, nodes: vec![ids()[1]] });
        // Another node's certificate doesn't match this key.
        fs::copy(folder.node(ids()[0]).certificate(), two.certificate()).unwrap();
        assert_eq!(dir.ensure(), Generated { ca: false, nodes: vec![ids()[1]] });
        fs::remove_file(two.key()).unwrap();
        assert_eq!(dir.ensure(), Generated { ca: false, nodes: vec![ids()[1]] });
        assert_eq!(dir.load().due(), Due::Nothing);
    }

    #[test]
    fn lost_ca_key_keeps_old_ca_trusted() {
        let dir = TestDir::new("lost");
        dir.ensure();
        let old = fs::read_to_string(dir.0.ca()).unwrap();
        fs::remove_file(dir.0.ca_key()).unwrap();
        assert_eq!(dir.ensure(), Generated { ca: true, nodes: Vec::new() });
        assert!(fs::read_to_string(dir.0.ca()).unwrap().starts_with(&old));
        assert_eq!(dir.load().due(), Due::Replace);
        dir.load().remove_old().unwrap();
        assert_eq!((dir.count(), dir.load().due()), ((1, 1), Due::Nothing));
        // The old node certificates are no longer trusted.
        assert_eq!(dir.ensure(), Generated { ca: false, nodes: ids() });
    }

    #[test]
    fn ca_rotation_resumes_after_interruption_between_file_writes() {
        let dir = TestDir::new("change");
        dir.ensure();
        let read = |path| fs::read_to_string(path).unwrap();
        let (old, old_key) = (read(dir.0.ca()), read(dir.0.ca_key()));
        dir.load().add("test").unwrap();
        let (both, both_keys) = (read(dir.0.ca()), read(dir.0.ca_key()));
        assert_eq!(dir.count(), (2, 2));
        assert!(dir.load().is_changing() && !dir.load().has_changed());
        assert_eq!(dir.ensure(), Generated::default(), "the nodes keep certificates that all clients trust");
        assert!(!dir.load().newest().unwrap().has_signed(&dir.0, ids()[0]).unwrap());

        // Interrupted at the start: the keys were written, but not the certificates.
        fs::write(dir.0.ca(), &old).unwrap();
        assert!(!dir.load().is_changing() && !dir.load().has_changed());
        assert_eq!(dir.load().newest().unwrap().key.as_str(), old_key);
        dir.load().add("test").unwrap();
        assert_eq!(dir.count(), (2, 2));

        // Interrupted at the end: the certificates were written, but not the keys. Duplicate CAs are tolerated.
        fs::write(dir.0.ca(), format!("{both}{both}")).unwrap();
        fs::write(dir.0.ca_key(), &both_keys).unwrap();
        dir.load().remove_old().unwrap();
        assert_eq!((dir.count(), read(dir.0.ca())), ((1, 2), both.replace(&old, "")));
        assert!(dir.load().has_changed());
        dir.load().remove_old_key().unwrap();
        assert!(!dir.load().has_changed() && !dir.load().is_changing());
        assert_eq!(dir.count(), (1, 1));
    }

    #[test]
    fn user_ca_stays_trusted_in_file_with_bom_and_crlf() {
        let dir = TestDir::new("theirs");
        dir.ensure();
        let theirs = rcgen::generate_simple_self_signed(["other".to_owned()]).unwrap().cert.pem();
        let text = fs::read_to_string(dir.0.ca()).unwrap();
        fs::write(dir.0.ca(), format!("\u{feff}{text}{theirs}").replace('\n', "\r\n")).unwrap();
        assert_eq!((dir.ensure(), dir.load().due()), (Generated::default(), Due::Nothing));
        assert!(!dir.load().is_changing());
        dir.load().add("test").unwrap();
        dir.load().remove_old().unwrap();
        dir.load().remove_old_key().unwrap();
        assert_eq!(dir.count(), (2, 1));
        assert!(list(&dir.0).contains(", "), "{}", list(&dir.0));
    }

    #[test]
    fn expiring_ca_is_replaced_in_two_steps() {
        let dir = TestDir::new("due");
        for (days, due) in [(402, Due::Nothing), (399, Due::Add), (59, Due::Replace)] {
            let ca = Ca::generate("test", days).unwrap();
            fs::write(dir.0.ca(), &ca.pem).unwrap();
            fs::write(dir.0.ca_key(), ca.key.as_str()).unwrap();
            assert_eq!(dir.load().due(), due, "{days}");
        }
        dir.load().add("test").unwrap();
        assert_eq!(dir.load().due(), Due::Replace);
        dir.load().remove_old().unwrap();
        assert_eq!(dir.load().due(), Due::Nothing);
    }

    #[test]
    fn new_node_certificate_is_valid_beyond_renewal_window() {
        let dir = TestDir::new("expiry");
        dir.ensure();
        let pem = fs::read_to_string(dir.0.node(ids()[0]).certificate()).unwrap();
        assert_eq!(is_valid_after(&pem, DAY * RENEW_DAYS), Some(true));
        assert_eq!(is_valid_after(&pem, DAY * NODE_DAYS), Some(false));
    }
}
