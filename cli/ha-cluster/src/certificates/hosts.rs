//! CA rotation for a remote cluster: finds the issuer of each node's certificate and generates the commands to run.

use std::fmt;
use std::net::IpAddr;

use baokit::config::{Pem, Scheme};
use baokit::{Client, Origin, doctor};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::pem::Pem as Block;
use x509_parser::prelude::FromDer;

use crate::environment::quoted;
use crate::pki::last_day;
use crate::remote::{default_url, node_at};
use crate::{Error, Result, files};

/// The command that generates an EC key and a certificate.
const OPENSSL: &str = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc";

/// The current certificates of a remote cluster. `Display` prints one line per node.
#[derive(Clone, Debug)]
pub struct HostCertificates {
    /// The value of `OPENBAO_CACERT`, quoted for a shell.
    file: String,
    /// The CAs in the `OPENBAO_CACERT` file, newest last.
    cas: Vec<CaSummary>,
    /// Whether the file contains a CA that is signed by another CA.
    has_intermediate: bool,
    nodes: Vec<(Origin, Option<NodeCertificate>)>,
    /// The given addresses that aren't those of members. They may be load balancers with certificates of their own.
    balancers: Vec<(Origin, Option<NodeCertificate>)>,
}

/// The subject and expiry date of a CA certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
struct CaSummary {
    name: String,
    until: String,
}

/// The certificate that a node presents.
#[derive(Clone, Debug)]
struct NodeCertificate {
    /// The index of the issuer in the CA file.
    by: usize,
    until: String,
    /// The subject alternative names, in OpenSSL syntax.
    names: Vec<String>,
}

impl HostCertificates {
    /// Fetches the certificate of each cluster member, and of the client's other addresses. The client needs a CA file
    /// (such as `OPENBAO_CACERT`) and permission to list the members.
    ///
    /// # Errors
    /// Fails if the client's CA is not a file, the file contains no certificate, or the members can't be listed.
    pub async fn look(client: &Client) -> Result<Self> {
        Self::look_through(client, client).await
    }

    /// Like [`Self::look`], but takes the other addresses from `given`: [`connect`](crate::connect) replaces a load
    /// balancer's address with those of the nodes.
    ///
    /// # Errors
    /// See [`Self::look`].
    pub async fn look_through(client: &Client, given: &Client) -> Result<Self> {
        let Some(Pem::File(path)) = client.settings().tls().ca() else {
            return Err(Error::new(
                "no CA file is configured",
                "set OPENBAO_CACERT: this command checks the nodes' certificates against that file",
            ));
        };
        let text = files::read(path.as_ref())?.unwrap_or_default();
        let blocks: Vec<Block> = Block::iter_from_buffer(text.as_bytes()).filter_map(Result::ok).collect();
        let cas: Vec<X509Certificate<'_>> = blocks.iter().filter_map(|block| block.parse_x509().ok()).collect();
        if cas.is_empty() {
            return Err(Error::new(
                format!("{path} contains no certificate"),
                "set OPENBAO_CACERT to the cluster's CA file",
            ));
        }
        let fetch = async |address: &Origin| {
            let presented = doctor::shown_certificates(client, address).await;
            (address.clone(), presented.first().and_then(|der| NodeCertificate::read(der, &cas)))
        };
        let members = members(client).await?;
        let (mut nodes, mut balancers) = (Vec::new(), Vec::new());
        for node in &members {
            nodes.push(fetch(node).await);
        }
        for address in given.settings().nodes() {
            if address.scheme() == Scheme::Https && !members.contains(address) {
                balancers.push(fetch(address).await);
            }
        }
        let has_intermediate = cas.iter().any(|ca| ca.issuer() != ca.subject());
        let cas = cas.iter().map(CaSummary::of).collect();
        Ok(Self { file: quoted(path), cas, has_intermediate, nodes, balancers })
    }

    /// Returns `true` if every address presents a certificate from a CA in the file.
    #[must_use]
    pub fn is_trusted(&self) -> bool {
        self.nodes.iter().chain(&self.balancers).all(|(_, presented)| presented.is_some())
    }

    /// Returns `true` if every address presents a certificate from the newest CA, which is the last one in the file. If
    /// the file contains an intermediate CA, the order is meaningless and any of its CAs is accepted.
    #[must_use]
    pub fn is_new(&self) -> bool {
        let mut outdated = self.outdated(&self.nodes).chain(self.outdated(&self.balancers));
        self.is_trusted() && (self.has_intermediate || outdated.next().is_none())
    }

    /// Returns the addresses whose certificates aren't from the newest CA yet.
    fn outdated<'a>(
        &self,
        addresses: &'a [(Origin, Option<NodeCertificate>)],
    ) -> impl Iterator<Item = (&'a Origin, &'a NodeCertificate)> {
        let presented = addresses.iter().filter_map(|(node, presented)| Some((node, presented.as_ref()?)));
        presented.filter(|(_, presented)| presented.by + 1 < self.cas.len())
    }
}

/// Returns the API address of each member. Assumes the default port for a node that is down.
async fn members(client: &Client) -> Result<Vec<Origin>> {
    let up = client.sys().ha_status().await?;
    let mut members = Vec::new();
    for server in client.sys().raft().configuration().await?.servers {
        let node = node_at(&up, &server.address);
        let url = node.map_or_else(|| default_url(&server.address), |node| node.api_address.clone());
        members.push(Origin::parse(&url)?);
    }
    Ok(members)
}

impl CaSummary {
    fn of(certificate: &X509Certificate<'_>) -> Self {
        Self { name: certificate.subject().to_string(), until: last_day(certificate) }
    }
}

impl NodeCertificate {
    fn read(der: &[u8], cas: &[X509Certificate<'_>]) -> Option<Self> {
        let (_, certificate) = X509Certificate::from_der(der).ok()?;
        let signed = |ca: &X509Certificate<'_>| certificate.verify_signature(Some(ca.public_key())).is_ok();
        let names = certificate.subject_alternative_name().ok().flatten();
        let names = names.iter().flat_map(|names| &names.value.general_names).filter_map(|name| match name {
            // Skip names with shell metacharacters: they end up in a script.
            GeneralName::DNSName(name) if name.chars().all(|c| c.is_ascii_alphanumeric() || "-._*".contains(c)) => {
                Some(format!("DNS:{name}"))
            }
            GeneralName::IPAddress(bytes) => {
                let four = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
                let address = four.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from)).ok()?;
                Some(format!("IP:{address}"))
            }
            _ => None,
        });
        Some(Self { by: cas.iter().rposition(signed)?, until: last_day(&certificate), names: names.collect() })
    }
}

/// Formats each line as a shell comment, so that commands can follow.
impl fmt::Display for HostCertificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (node, presented) in self.nodes.iter().chain(&self.balancers) {
            match presented.as_ref().and_then(|presented| Some((presented, self.cas.get(presented.by)?))) {
                Some((presented, by)) => {
                    writeln!(f, "# {node}: until {}, signed by {} (until {})", presented.until, by.name, by.until)?;
                }
                None => writeln!(f, "# {node}: no response, or its certificate is not from a CA in {}", self.file)?,
            }
        }
        Ok(())
    }
}

impl HostCertificates {
    /// Returns the commands for the next step of the CA rotation, as a shell script.
    #[must_use]
    pub fn next_step(&self) -> String {
        let file = &self.file;
        if !self.is_trusted() {
            return "# Before you rotate the CA, start the nodes that are down, or check which CA issued their \
                    certificates.\n"
                .to_owned();
        }
        if self.has_intermediate {
            return format!(
                "# {file} contains an intermediate CA. Request new certificates from its operator: this command only \
                 rotates the cluster's own CA.\n"
            );
        }
        if self.cas.len() == 1 {
            return format!(
                "\n# To rotate the CA, first make all clients trust the new one too. In the folder with ca.key:\n\
                 {OPENSSL} -days 3650 -subj \"/CN=OpenBao CA $(date +%F)\" \
                 -addext keyUsage=critical,keyCertSign,cRLSign -keyout ca-new.key -out ca-new.crt &&\n\
                 echo | cat - ca-new.crt >> {file}\n{}# Then run this command again.\n",
                self.copy()
            );
        }
        if self.is_new() {
            return format!(
                "\n# Every node uses the new CA. If a load balancer has a certificate of its own, pass its address to \
                 --url first.\n# Remove the old CA:\n\
                 cp ca-new.crt {file} && mv ca-new.key ca.key && rm ca-new.crt\n{}# This completes the rotation.\n",
                self.copy()
            );
        }
        // A load balancer that passes TLS through shows a node's certificate, so it only counts after the nodes.
        if self.outdated(&self.nodes).next().is_none() {
            let addresses: Vec<&str> = self.outdated(&self.balancers).map(|(address, _)| address.as_str()).collect();
            return format!(
                "\n# Every node uses the new CA, but {} still has a certificate from the old one. Keep the old CA until \
                 you have issued it one from ca-new.crt, or its clients are locked out.\n\
                 # Then run this command again.\n",
                addresses.join(" and ")
            );
        }
        // Chain the commands with `&&`: if openssl fails, the new key must not be copied with the previous node's
        // certificate.
        let certify = |(node, presented): (&Origin, &NodeCertificate)| {
            let host = host(node);
            format!(
                "{OPENSSL} -CA ca-new.crt -CAkey ca-new.key -days 365 -subj \"/CN={host}\" \
                 -addext basicConstraints=critical,CA:FALSE -addext \"subjectAltName={}\" -keyout tls.key -out tls.crt &&\n\
                 tar c tls.crt tls.key | ssh {host} sudo -u openbao tar x -C /opt/openbao/tls &&\n\
                 ssh -n {host} sudo systemctl reload openbao\n",
                presented.names.join(",")
            )
        };
        let commands: String = self.outdated(&self.nodes).map(certify).collect();
        format!("\n# Issue certificates from the new CA, node by node:\n{commands}# Then run this command again.\n")
    }

    /// Returns the commands that copy the CA file to the nodes.
    fn copy(&self) -> String {
        let to = |(node, _): &(Origin, _)| {
            format!("ssh {} sudo -u openbao tee /opt/openbao/tls/ca.crt < {} > /dev/null\n", host(node), self.file)
        };
        let commands: String = self.nodes.iter().map(to).collect();
        format!(
            "{commands}# Also copy {} to all clients and load balancers. baokit clients reload it automatically; \
             reload or restart the others.\n",
            self.file
        )
    }
}

fn host(node: &Origin) -> &str {
    node.host().trim_matches(['[', ']'])
}
