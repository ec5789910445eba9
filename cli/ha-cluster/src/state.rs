//! `cluster.json`: the cluster's nodes, versions and ports. It marks a folder as a cluster's and contains no secrets.

use std::path::PathBuf;

use semver::Version;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::node::NodeId;
use crate::ports::{self, Ports};
use crate::{Error, Result};

/// The current file format. In format 1, all nodes shared one version and binary.
const FORMAT: u32 = 2;

/// The content of `cluster.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct State {
    format: u32,
    /// The cluster's name.
    pub name: String,
    /// HAProxy's port.
    pub balancer_port: u16,
    /// Whether the cluster runs without HAProxy. `balancer_port` is then only the base of the nodes' ports.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_balancer: bool,
    /// The nodes, sorted by ID.
    pub nodes: Vec<Node>,
    /// The cluster ID assigned by OpenBao, once initialised.
    pub cluster_id: Option<String>,
}

/// A node, its binary, and its ports on 127.0.0.1.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Node {
    pub id: NodeId,
    /// The API port.
    pub port: u16,
    /// The port for traffic between nodes.
    pub cluster_port: u16,
    /// The OpenBao version, such as `2.7.2`.
    pub version: String,
    /// The path of the `bao` binary.
    pub program: PathBuf,
}

/// Migrates format 1 by copying the cluster-wide version and binary to each node.
fn migrate(cluster: &mut Value) {
    let Some(fields) = cluster.as_object_mut() else { return };
    let shared = ["version", "program"].map(|key| (key, fields.remove(key)));
    for node in fields.get_mut("nodes").and_then(Value::as_array_mut).into_iter().flatten() {
        for (key, value) in shared.clone() {
            if let (Some(node), Some(value)) = (node.as_object_mut(), value) {
                node.insert(key.to_owned(), value);
            }
        }
    }
    fields.insert("format".to_owned(), FORMAT.into());
}

impl State {
    pub(crate) fn new(name: String, version: String, program: PathBuf, ports: Ports) -> Self {
        let node = |(id, (port, cluster_port))| Node {
            id,
            port,
            cluster_port,
            version: version.clone(),
            program: program.clone(),
        };
        let nodes = ports.nodes().map(node).collect();
        Self { format: FORMAT, name, balancer_port: ports.base(), no_balancer: false, nodes, cluster_id: None }
    }

    /// Parses the output of [`State::to_text`] or an earlier format. The error is a short reason.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let mut cluster: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
        match cluster.get("format").and_then(Value::as_u64) {
            Some(1) => migrate(&mut cluster),
            Some(format) if format != u64::from(FORMAT) => {
                return Err(format!("it has format {format}, and this ha-cluster supports formats 1 and {FORMAT}"));
            }
            _ => {}
        }
        let state: Self = serde_json::from_value(cluster).map_err(|error| error.to_string())?;
        let names: Vec<NodeId> = state.nodes.iter().map(|node| node.id).collect();
        if names.is_empty() || !names.is_sorted_by(|a, b| a < b) {
            return Err("its nodes are not in the order of their numbers".to_owned());
        }
        Ok(state)
    }

    pub(crate) fn to_text(&self) -> Result<String> {
        serde_json::to_string_pretty(self)
            .map(|text| text + "\n")
            .map_err(|error| Error::new(format!("could not write cluster.json: {error}"), "please report this bug"))
    }

    /// Returns the oldest version of any node, which determines the features that all of them support.
    pub(crate) fn version(&self) -> &str {
        let versions = self.nodes.iter().map(|node| node.version.as_str());
        versions.min_by_key(|version| Version::parse(version).ok()).unwrap_or_default()
    }

    /// Adds a node, or replaces the one with the same ID.
    pub(crate) fn put(&mut self, node: Node) {
        self.nodes.retain(|other| other.id != node.id);
        self.nodes.push(node);
        self.nodes.sort_by_key(|node| node.id);
    }

    /// Looks up a node by ID.
    pub(crate) fn node(&self, id: NodeId) -> Result<&Node> {
        self.nodes.iter().find(|node| node.id == id).ok_or_else(|| {
            let names: Vec<String> = self.nodes.iter().map(|node| node.id.to_string()).collect();
            Error::new(
                format!("the cluster {} has no {id}", self.name),
                format!("specify one of its nodes: {}", names.join(", ")),
            )
        })
    }

    /// Returns all ports of the cluster.
    pub(crate) fn ports(&self) -> impl Iterator<Item = u16> {
        let nodes = self.nodes.iter().flat_map(|node| [node.port, node.cluster_port]);
        (!self.no_balancer).then_some(self.balancer_port).into_iter().chain(nodes)
    }

    pub(crate) fn node_ids(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.iter().map(|node| node.id)
    }
}

impl Node {
    /// Returns the API address.
    pub(crate) fn url(&self) -> String {
        url(self.port)
    }

    /// Fails if one of the node's ports is in use.
    pub(crate) async fn check_ports(&self) -> Result<()> {
        let label = self.id.to_string();
        ports::check(self.port, &label).await?;
        ports::check(self.cluster_port, &label).await
    }
}

/// Returns the loopback URL for `port`.
pub(crate) fn url(port: u16) -> String {
    format!("https://127.0.0.1:{port}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state() -> State {
        let ports = Ports::at(8200, 3).unwrap();
        State::new("default".into(), "2.7.2".into(), "/opt/bao".into(), ports)
    }

    #[test]
    fn state_round_trips() {
        assert_eq!(State::parse(&state().to_text().unwrap()).unwrap(), state());
    }

    /// A file written by commit e6d8aec.
    const FORMAT_1: &str = r#"{
  "format": 1,
  "name": "default",
  "version": "2.6.2",
  "program": "/opt/bao",
  "balancer_port": 18200,
  "nodes": [
    {
      "id": "node-1",
      "port": 18210,
      "cluster_port": 18211
    },
    {
      "id": "node-2",
      "port": 18220,
      "cluster_port": 18221
    }
  ],
  "cluster_id": "0ec17a4f-4ee3-bf05-3a1a-d9be0c2ad7b8"
}
"#;

    #[test]
    fn format_1_is_migrated() {
        let mut expected =
            State::new("default".into(), "2.6.2".into(), "/opt/bao".into(), Ports::at(18_200, 2).unwrap());
        expected.cluster_id = Some("0ec17a4f-4ee3-bf05-3a1a-d9be0c2ad7b8".to_owned());
        assert_eq!(State::parse(FORMAT_1).unwrap(), expected);
        assert!(State::parse(&FORMAT_1.replace("  \"version\": \"2.6.2\",\n", "")).unwrap_err().contains("version"));
    }

    /// A frozen sample with every field.
    const FORMAT_2: &str = r#"{
  "format": 2,
  "name": "default",
  "balancer_port": 18200,
  "no_balancer": true,
  "nodes": [
    {
      "id": "node-1",
      "port": 18210,
      "cluster_port": 18211,
      "version": "2.7.2",
      "program": "/opt/2.7.2/bao"
    },
    {
      "id": "node-2",
      "port": 18220,
      "cluster_port": 18221,
      "version": "2.6.2",
      "program": "/opt/2.6.2/bao"
    }
  ],
  "cluster_id": "0ec17a4f-4ee3-bf05-3a1a-d9be0c2ad7b8"
}
"#;

    #[test]
    fn format_2_is_read_and_written_unchanged() {
        let mut expected =
            State::new("default".into(), "2.7.2".into(), "/opt/2.7.2/bao".into(), Ports::at(18_200, 2).unwrap());
        expected.no_balancer = true;
        expected.nodes[1].version = "2.6.2".into();
        expected.nodes[1].program = "/opt/2.6.2/bao".into();
        expected.cluster_id = Some("0ec17a4f-4ee3-bf05-3a1a-d9be0c2ad7b8".to_owned());
        assert_eq!(State::parse(FORMAT_2).unwrap(), expected);
        assert_eq!(expected.to_text().unwrap(), FORMAT_2);
    }

    #[test]
    fn nodes_can_have_different_versions() {
        let mut state = state();
        let mut second = state.nodes[1].clone();
        "2.10.0".clone_into(&mut second.version);
        state.put(second);
        assert_eq!((state.version(), state.nodes[1].version.as_str()), ("2.7.2", "2.10.0"));
        assert_eq!(State::parse(&state.to_text().unwrap()).unwrap(), state);
    }

    #[test]
    fn invalid_state_is_rejected_with_reason() {
        let text = state().to_text().unwrap();
        for (wrong, reason) in [
            (String::new(), "EOF"),
            ("{}".to_owned(), "format"),
            (text.replace("\"format\": 2", "\"format\": 3"), "format 3"),
            (text.replace("node-2", "../2"), "is not a node name"),
            (text.replace("node-2", "node-1"), "order"),
            (text.replace("\"name\"", "\"other\""), "other"),
        ] {
            let error = State::parse(&wrong).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }
}
