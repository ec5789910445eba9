//! Sends the same requests to the dev server and a real server. Any difference in status, headers or body fails the
//! test unless it is listed in `KNOWN`.

mod random;
mod script;

use baokit_devserver::DevServer;
use baokit_openbao::{Server, Version};
use script::{Runner, read};
use std::collections::BTreeSet;

use crate::normal::normal;

/// A known difference: its name in the scripts, the affected versions, and why it is accepted.
struct KnownDifference {
    name: &'static str,
    versions: &'static [Version],
    /// `false` if the difference depends on the server's timers and may not appear in every run.
    always: bool,
    reason: &'static str,
}

const OLD: &[Version] = &[Version::V2_6_2];
const BOTH: &[Version] = &Version::ALL;

const KNOWN: &[KnownDifference] = &[
    KnownDifference {
        name: "json-error",
        versions: OLD,
        always: true,
        reason: "2.6.2 has the JSON syntax errors of an older Go; the dev server follows 2.7.2",
    },
    KnownDifference {
        name: "reworded",
        versions: OLD,
        always: true,
        reason: "2.7.2 reworded some policy and parameter errors; the dev server follows 2.7.2",
    },
    KnownDifference {
        name: "policy-lower-case",
        versions: OLD,
        always: true,
        reason: "2.6.2 warns about an uppercase policy name, and 2.7.2 doesn't",
    },
    KnownDifference {
        name: "expired-secret-id",
        versions: OLD,
        always: false,
        reason: "2.6.2 accepts an expired secret_id until its next cleanup; 2.7.2 and the dev server do not",
    },
    KnownDifference {
        name: "default-policy-text",
        versions: BOTH,
        always: true,
        reason: "the dev server's default policy has the same rules but no comments",
    },
    KnownDifference {
        name: "depth",
        versions: BOTH,
        always: true,
        reason: "OpenBao allows 10,000 levels of JSON nesting; the dev server recurses, so it allows 512",
    },
    KnownDifference {
        name: "templated-rule",
        versions: BOTH,
        always: true,
        reason: "the dev server has no identity store, so it ignores a templated rule, even a deny",
    },
    KnownDifference {
        name: "not-modelled",
        versions: BOTH,
        always: true,
        reason: "engines and features that the dev server explicitly rejects as unsupported",
    },
];

fn conformance(version: Version) {
    let real = Server::start(version).unwrap_or_else(|e| panic!("{e}"));
    let dev = DevServer::start_blocking().unwrap();
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let mut files: Vec<_> = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    let (mut agreed, mut known, mut failures) = (0, BTreeSet::new(), Vec::new());
    let (mut real, mut dev) = ((Runner::new(real.address()), real), (Runner::new(dev.address()), dev));
    for file in files {
        let name = file.file_name().unwrap().to_string_lossy().into_owned();
        for step in read(&std::fs::read_to_string(&file).unwrap()) {
            let (theirs, ours) = (normal(&real.0.run(&step)), normal(&dev.0.run(&step)));
            let entry = step.differs.as_ref().map(|name| {
                KNOWN.iter().find(|k| k.name == name).unwrap_or_else(|| panic!("no known difference {name}"))
            });
            let excused = entry.filter(|k| k.versions.contains(&version));
            if theirs != ours {
                match excused {
                    Some(entry) => drop(known.insert((entry.name, entry.reason))),
                    None => failures.push(format!(
                        "{name}:{} {} {} {}\n--- OpenBao {version}\n{}\n--- dev server\n{}\n",
                        step.line,
                        step.method,
                        truncate(&step.target),
                        truncate(&step.body),
                        truncate(&theirs),
                        truncate(&ours)
                    )),
                }
            } else if excused.is_some_and(|k| k.always) {
                failures.push(format!("{name}:{} is marked @differs, but the responses match\n", step.line));
            } else {
                agreed += 1;
            }
        }
    }
    println!("OpenBao {version}: {agreed} exchanges agreed, {} differed", failures.len());
    for (name, reason) in known {
        println!("  known difference {name}: {reason}");
    }
    // The summary of `tests/run` shows only the message's first line, so that line names the requests.
    let requests: Vec<_> = failures.iter().filter_map(|failure| failure.lines().next()).collect();
    assert!(failures.is_empty(), "exchanges differ: {}\n\n{}", requests.join("; "), failures.join("\n"));
    assert!(agreed > 400, "the scripts were not all run: {agreed}");
}

fn truncate(text: &str) -> String {
    let mut excerpt: String = text.chars().take(1500).collect();
    if excerpt.len() < text.len() {
        excerpt.push('…');
    }
    excerpt
}

#[test]
fn dev_server_matches_openbao_2_7_2() {
    conformance(Version::V2_7_2);
}

#[test]
fn dev_server_matches_openbao_2_6_2() {
    conformance(Version::V2_6_2);
}
