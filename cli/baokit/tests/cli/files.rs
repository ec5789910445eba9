//! The mode, owner and content of files, and the parameters of certificates.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};

use serde_json::json;

use crate::support::{Fixture, Launch, Real};

const FILE: &str = "--file=KEY=secret/app#key";

fn fixture() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "one", "wrapped": "AP/+\r\ngAo=\n", "url-safe": "AP_-gAo"}));
    fixture.file("app.tpl", "{{ openbao+kv2://secret/app#key }}");
    fixture
}

#[test]
fn mode_applies_to_every_file() {
    let fixture = fixture();
    let modes = |options: &[&str]| {
        let mut command = fixture.command(&["run", FILE, "--file=./key=secret/app#key", "--template=app.tpl=app.conf"]);
        command.args(options).args(["sh", "-c", r#"echo $(stat -c %a "$KEY" key app.conf "${KEY%/*}")"#]).finish()
    };
    assert_eq!(modes(&[]).quiet(), "600 600 600 700\n");
    assert_eq!(modes(&["--file-mode=0400"]).quiet(), "400 400 400 700\n");
    assert_eq!(modes(&["--file-mode=664"]).quiet(), "664 664 664 711\n");
    for invalid in ["--file-mode=4755", "--file-mode=rw"] {
        modes(&[invalid]).failure(2, "octal mode");
    }
    for (options, mode) in [(&[][..], 0o600), (&["--file-mode=640"], 0o640)] {
        fixture.command(&["inject", "app.tpl", "-o", "out"]).args(options).finish().quiet();
        assert_eq!(fixture.home().join("out").metadata().unwrap().permissions().mode() & 0o777, mode);
    }
}

#[test]
fn inject_keeps_an_existing_files_mode_and_owner() {
    let fixture = fixture();
    let path = fixture.file("out", "old");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
    if rustix::process::geteuid().is_root() {
        std::os::unix::fs::chown(&path, Some(1234), Some(5678)).unwrap();
    }
    let access = || path.metadata().map(|it| (it.uid(), it.gid(), it.mode() & 0o777)).unwrap();
    let (user, group, _) = access();
    for (options, mode) in [(&[][..], 0o640), (&["--file-mode=400"], 0o400)] {
        fixture.command(&["inject", "app.tpl", "-o", "out"]).args(options).finish().quiet();
        assert_eq!((access(), fs::read_to_string(&path).unwrap().as_str()), ((user, group, mode), "one"));
    }
}

#[test]
fn missing_folder_is_named() {
    let fixture = fixture();
    fixture.run(&["run", "--template=app.tpl=new/out", "true"]).failure(1, "the folder new doesn't exist");
    fixture.run(&["inject", "app.tpl", "-o", "new/out"]).failure(1, "new doesn't exist");
}

#[test]
fn owner_can_read_the_file() {
    let fixture = fixture();
    fixture.run(&["run", FILE, "--file-owner=no-such-user", "true"]).failure(2, "there is no such user");
    let script = r#"stat -c %U:%g "$KEY"; exec setpriv --reuid=nobody --regid=1234 --clear-groups cat "$KEY""#;
    let outcome = fixture.run(&["run", FILE, "--file-owner=nobody:1234", "sh", "-c", script]);
    if rustix::process::geteuid().is_root() {
        assert_eq!(outcome.quiet(), "nobody:1234\none");
    } else {
        outcome.failure(1, "--file-owner needs root");
    }
}

#[test]
fn decoded_bytes_reach_a_file_but_no_variable() {
    let (fixture, bytes) = (fixture(), [0x00, 0xff, 0xfe, 0x80, 0x0a]);
    for key in ["wrapped", "url-safe"] {
        fixture.run(&["run", &format!("--file=./in=secret/app#{key} | base64-decode"), "cp", "in", key]).quiet();
        assert_eq!(fs::read(fixture.home().join(key)).unwrap(), bytes);
    }
    let filtered = "openbao+kv2://secret/app#wrapped | base64-decode";
    fixture.command(&["inject", "-o", "out"]).feed(format!("{{{{ {filtered} }}}}")).quiet();
    assert_eq!(fs::read(fixture.home().join("out")).unwrap(), bytes);
    fixture.command(&["run", "--render=A", "true"]).env("A", filtered).finish().failure(2, "use --file");
}

#[test]
#[ignore = "needs OpenSSL, which `tests/run cli-tools` installs"]
fn certificate_has_its_parameters_and_complete_pem_files() {
    let real = Real::new();
    let ca = real.add_pki();
    let uri = "openbao+pki://pki/web?common_name=a.test&alt_names=b.test,c.test&ip_sans=127.0.0.1,::1&ttl=3h";
    real.fixture.file("both.tpl", format!("{{{{ {uri}#certificate }}}}{{{{ {uri}#private_key }}}}"));
    let keys = ["certificate", "private_key", "issuing_ca", "ca_chain"];
    let mut command = real.command(&["run", "--render=CA", "--template=both.tpl=both"]);
    command.args(keys.map(|key| format!("--file=./{key}={uri}#{key}"))).env("CA", format!("{uri}#issuing_ca"));
    let script = r#"mkdir saved; cp certificate private_key issuing_ca ca_chain both saved; printf %s "$CA""#;
    assert_eq!(command.args(["sh", "-c", script]).finish().quiet(), ca);

    let from = real.run(&["run", &format!("--from={uri}"), "printenv", "CA_CHAIN"]);
    assert_eq!(from.json(), serde_json::json!([ca]));

    let folder = real.fixture.home().join("saved");
    let read = |name| fs::read_to_string(folder.join(name)).unwrap();
    assert!(keys.iter().all(|key| read(*key).ends_with("-----\n")));
    assert_eq!(read("issuing_ca"), ca + "\n");
    assert_eq!(read("both"), read("certificate") + &read("private_key"));
    let openssl = |line: &str| real.fixture.program("openssl").args(line.split(' ')).current_dir(&folder).finish();
    openssl("verify -CAfile issuing_ca certificate").success();
    assert_eq!(openssl("x509 -in both -noout -pubkey").success(), openssl("pkey -in both -pubout").success());
    let names = openssl("x509 -in certificate -noout -ext subjectAltName").success();
    for name in ["DNS:a.test", "DNS:b.test", "DNS:c.test", "Address:127.0.0.1", "Address:0:0:0:0:0:0:0:1"] {
        assert!(names.contains(name), "{names}");
    }
    let outlives = |hours: u32| openssl(&format!("x509 -in certificate -checkend {}", hours * 3600)).status.success();
    assert_eq!([2, 4].map(outlives), [true, false]);

    let key = |query| format!("--file=KEY=openbao+pki://pki/web?{query}#private_key");
    let certificate = "--file=CERT=openbao+pki://pki/web?common_name=a&ttl=1h#certificate";
    real.run(&["run", certificate, &key("ttl=1h&common_name=a"), "true"]).quiet();
    real.run(&["run", certificate, &key("common_name=a"), "true"]).warning("doesn't belong to any #certificate");
    real.run(&["run", "--from=openbao+pki://pki/issue/web?common_name=a", "true"]).failure(1, "write pki/web");

    for query in ["", "?alt_names=a", "?common_name=a&ttl=soon", "?common_name=a&sans=b", "?common_name=a&ttl=1&ttl=2"]
    {
        let file = format!("--file=A=openbao+pki://pki/web{query}#certificate");
        real.run(&["run", &file, "true"]).failure(2, "a certificate's URI is");
    }
}
