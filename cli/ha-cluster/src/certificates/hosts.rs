//! The CA of a cluster on other hosts: which one signed what each node shows, and the commands that replace it.

use std::fmt;
use std::net::IpAddr;

use baokit::config::Pem;
use baokit::{Client, Origin, doctor};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::pem::Pem as Block;
use x509_parser::prelude::FromDer;

use crate::environment::quoted;
use crate::pki::last_day;
use crate::remote::{node_at, usual_url};
use crate::{Error, Result, files};

/// Makes an EC key and a certificate.
const OPENSSL: &str = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc";

/// The certificates of a cluster on other hosts, as they are. Its text has a line for each node.
#[derive(Clone, Debug)]
pub struct HostCertificates {
    /// `OPENBAO_CACERT`, as it is written in a shell.
    file: String,
    /// The CAs in that file, the newest last.
    authorities: Vec<Named>,
    /// Whether another CA has signed one of them.
    has_intermediate: bool,
    nodes: Vec<(Origin, Option<Shown>)>,
}

/// Whose a certificate is, and its last day.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Named {
    name: String,
    until: String,
}

/// What a node shows.
#[derive(Clone, Debug)]
struct Shown {
    /// The number of the CA in the file that signed it.
    by: usize,
    until: String,
    /// Its names, as openssl takes them.
    names: Vec<String>,
}

impl HostCertificates {
    /// Asks each member of the cluster. The client needs `OPENBAO_CACERT` or the like, and the right to list the members.
    ///
    /// # Errors
    /// Where the client's CA is no file, or there is no certificate in it, and where nobody lists the members.
    pub async fn look(client: &Client) -> Result<Self> {
        let Some(Pem::File(path)) = client.settings().tls().ca() else {
            return Err(Error::new(
                "the cluster's CA file isn't known",
                "name it with OPENBAO_CACERT: this command compares what the nodes show with it",
            ));
        };
        let text = files::read(path.as_ref())?.unwrap_or_default();
        let blocks: Vec<Block> = Block::iter_from_buffer(text.as_bytes()).filter_map(Result::ok).collect();
        let authorities: Vec<X509Certificate<'_>> = blocks.iter().filter_map(|block| block.parse_x509().ok()).collect();
        if authorities.is_empty() {
            return Err(Error::new(
                format!("{path} holds no certificate"),
                "set OPENBAO_CACERT to the cluster's CA file",
            ));
        }
        let mut nodes = Vec::new();
        for node in members(client).await? {
            let shown = doctor::shown_certificates(client, &node).await;
            let shown = shown.first().and_then(|der| Shown::read(der, &authorities));
            nodes.push((node, shown));
        }
        let has_intermediate = authorities.iter().any(|ca| ca.issuer() != ca.subject());
        let authorities = authorities.iter().map(Named::of).collect();
        Ok(Self { file: quoted(path), authorities, has_intermediate, nodes })
    }

    /// Whether every node shows a certificate of a CA in the file.
    #[must_use]
    pub fn is_trusted(&self) -> bool {
        self.nodes.iter().all(|(_, shown)| shown.is_some())
    }

    /// Whether every node shows a certificate of the newest CA in the file, which is its last one. In a file with an
    /// intermediate CA, the order says nothing and each of them counts.
    #[must_use]
    pub fn is_new(&self) -> bool {
        self.is_trusted() && (self.has_intermediate || self.outdated().next().is_none())
    }

    /// The nodes whose certificates aren't of the newest CA yet.
    fn outdated(&self) -> impl Iterator<Item = (&Origin, &Shown)> {
        let shown = self.nodes.iter().filter_map(|(node, shown)| Some((node, shown.as_ref()?)));
        shown.filter(|(_, shown)| shown.by + 1 < self.authorities.len())
    }
}

/// The addresses of all members for clients. One that is down is expected at the usual port.
async fn members(client: &Client) -> Result<Vec<Origin>> {
    let up = client.sys().ha_status().await?;
    let mut members = Vec::new();
    for server in client.sys().raft().configuration().await?.servers {
        let node = node_at(&up, &server.address);
        let url = node.map_or_else(|| usual_url(&server.address), |node| node.api_address.clone());
        members.push(Origin::parse(&url)?);
    }
    Ok(members)
}

impl Named {
    fn of(certificate: &X509Certificate<'_>) -> Self {
        Self { name: certificate.subject().to_string(), until: last_day(certificate) }
    }
}

impl Shown {
    fn read(der: &[u8], authorities: &[X509Certificate<'_>]) -> Option<Self> {
        let (_, certificate) = X509Certificate::from_der(der).ok()?;
        let signed = |ca: &X509Certificate<'_>| certificate.verify_signature(Some(ca.public_key())).is_ok();
        let names = certificate.subject_alternative_name().ok().flatten();
        let names = names.iter().flat_map(|names| &names.value.general_names).filter_map(|name| match name {
            // Nothing that a shell would understand.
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
        Some(Self { by: authorities.iter().rposition(signed)?, until: last_day(&certificate), names: names.collect() })
    }
}

/// In comments of a shell, so that the commands can follow.
impl fmt::Display for HostCertificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (node, shown) in &self.nodes {
            match shown.as_ref().and_then(|shown| Some((shown, self.authorities.get(shown.by)?))) {
                Some((shown, by)) => {
                    writeln!(f, "# {node}: until {}, signed by {} (until {})", shown.until, by.name, by.until)?;
                }
                None => writeln!(f, "# {node}: no answer, or no certificate of a CA in {}", self.file)?,
            }
        }
        Ok(())
    }
}

impl HostCertificates {
    /// The commands for the next step of replacing the CA, as a shell script.
    #[must_use]
    pub fn next_step(&self) -> String {
        let file = &self.file;
        if !self.is_trusted() {
            return "# Start what is down, or see which CA signed it, before you replace a CA.\n".to_owned();
        }
        if self.has_intermediate {
            return format!(
                "# {file} holds an intermediate CA. Get the new certificates from whoever runs it: this command only \
                 replaces a CA of the cluster's own.\n"
            );
        }
        if self.authorities.len() == 1 {
            return format!(
                "\n# To replace the CA, first let everybody trust the new one too. In the folder with ca.key:\n\
                 {OPENSSL} -days 3650 -subj \"/CN=OpenBao CA $(date +%F)\" \
                 -addext keyUsage=critical,keyCertSign,cRLSign -keyout ca-new.key -out ca-new.crt &&\n\
                 echo | cat - ca-new.crt >> {file}\n{}# Then run this command again.\n",
                self.copy()
            );
        }
        if self.is_new() {
            return format!(
                "\n# Every node uses the new CA. Remove the old one:\n\
                 cp ca-new.crt {file} && mv ca-new.key ca.key && rm ca-new.crt\n{}# Then the CA is replaced.\n",
                self.copy()
            );
        }
        // If openssl fails, it leaves a new key beside the certificate of another node: nothing may be copied then.
        let certify = |(node, shown): (&Origin, &Shown)| {
            let host = host(node);
            format!(
                "{OPENSSL} -CA ca-new.crt -CAkey ca-new.key -days 365 -subj \"/CN={host}\" \
                 -addext basicConstraints=critical,CA:FALSE -addext \"subjectAltName={}\" -keyout tls.key -out tls.crt &&\n\
                 tar c tls.crt tls.key | ssh {host} sudo -u openbao tar x -C /opt/openbao/tls &&\n\
                 ssh -n {host} sudo systemctl reload openbao\n",
                shown.names.join(",")
            )
        };
        let commands: String = self.outdated().map(certify).collect();
        format!("\n# Certificates of the new CA, one node after the other:\n{commands}# Then run this command again.\n")
    }

    /// The commands that bring the CA file to the nodes.
    fn copy(&self) -> String {
        let to = |(node, _): &(Origin, _)| {
            format!("ssh {} sudo -u openbao tee /opt/openbao/tls/ca.crt < {} > /dev/null\n", host(node), self.file)
        };
        let commands: String = self.nodes.iter().map(to).collect();
        format!(
            "{commands}# Copy {} to all clients and load balancers as well. baokit's clients read it again by themselves; \
             reload or restart the others.\n",
            self.file
        )
    }
}

fn host(node: &Origin) -> &str {
    node.host().trim_matches(['[', ']'])
}
