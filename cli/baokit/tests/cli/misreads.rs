//! Files that would be stored as something other than what they mean, and exports that only look like them.

use serde_json::{Value, json};

use crate::support::{Fixture, Launch, Outcome};

const ENCRYPTED: &str = "ENC[AES256_GCM,data:marker,iv:aXY=,tag:dGFn,type:str]";

fn import(fixture: &Fixture, uri: &str, format: &str, text: &str) -> Outcome {
    fixture.command(&["import", uri, "--format", format]).feed(text)
}

fn sops_document() -> Value {
    json!({"password": ENCRYPTED, "sops": {"age": [{"recipient": "age1"}], "mac": ENCRYPTED, "version": "3.10.2"}})
}

fn sops_dotenv() -> String {
    format!("PASSWORD={ENCRYPTED}\nsops_mac={ENCRYPTED}\nsops_version=3.10.2\n")
}

fn kubernetes_secret() -> Value {
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "data": {"password": "marker00"}})
}

#[test]
fn yaml_with_a_repeated_key_is_refused() {
    let fixture = Fixture::new();
    let anchors = "a: &a {password: marker}\nb: &b {password: real}\n";
    for (map, message) in [
        ("db:\n  <<: *a\n  <<: *b", "`<<: [*a, *b]`"),
        ("db: {<<: *a, user: [{}], <<: {port: 1}}", "`<<: [*a, *b]`"),
        ("db:\n  2027: marker\n  \"2027\": b", "the same key twice (line 5)"),
        ("db:\n  - '1.5': marker\n    1.5: b", "the same key twice (line 5)"),
        ("db:\n  'true': marker\n  true: b", "the same key twice (line 5)"),
        ("db:\n  year: &year 2027\n  '2027': marker\n  *year : b", "the same key twice (line 6)"),
    ] {
        let stderr = import(&fixture, "secret/app", "yaml", &format!("{anchors}{map}\n")).failure(2, message);
        assert!(!stderr.contains("marker"), "{stderr}");
    }
    assert_eq!(fixture.get("app"), Value::Null);
}

#[test]
fn yaml_merge_prefers_own_keys_and_then_the_first_map() {
    let fixture = Fixture::new();
    let text = "a: &a {2027: a, 2028: a, k: k}\nb: &b {'2028': b, 2029: 2029}\n\
                db:\n  '2027': own\n  <<: [*a, *b]\n  '<<': text\n  inner: {<<: *b}\n";
    import(&fixture, "secret/app/", "yaml", text).success();
    let inner = json!({"2028": "b", "2029": 2029});
    let expected = json!({"2027": "own", "2028": "a", "2029": 2029, "k": "k", "<<": "text", "inner": inner});
    assert_eq!(fixture.get("app/db"), expected);
}

#[test]
fn encrypted_sops_file_is_refused() {
    let fixture = Fixture::new();
    let json = format!("{:#}", sops_document());
    let yaml = format!("db:\n    password: {ENCRYPTED}\nsops:\n    mac: {ENCRYPTED}\n    version: 3.10.2\n");
    for (format, text) in [("json", &json), ("yaml", &yaml), ("dotenv", &sops_dotenv())] {
        for uri in ["secret/app", "secret/app/"] {
            let stderr = import(&fixture, uri, format, text).failure(2, "`sops -d`");
            assert!(stderr.contains("`baokit write") && !stderr.contains("marker"), "{stderr}");
        }
    }
    fixture.command(&["patch", "secret/app"]).feed(&json).failure(2, "`sops -d`");
    fixture.command(&["list", "--dev", "--seed=-", "secret/"]).feed(&yaml).failure(2, "`sops -d`");
    fixture.command(&["run", "--env-file=-", "true"]).feed(sops_dotenv()).failure(2, "`sops -d`");
    assert_eq!(fixture.get("app"), Value::Null);

    fixture.command(&["write", "secret/app"]).feed(&json).success();
    assert_eq!(fixture.get("app"), sops_document());
    import(&fixture, "secret/tools/", "yaml", "sops: {version: '3.10', mac: brew}").success();
    import(&fixture, "secret/tools", "dotenv", "sops_version=3.10\nsops_mac=brew").success();
}

#[test]
fn kubernetes_secret_is_refused() {
    let fixture = Fixture::new();
    let json = kubernetes_secret().to_string();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": [kubernetes_secret()]}).to_string();
    let yaml = "apiVersion: v1\nkind: Secret\nmetadata:\n  name: db\nstringData:\n  password: marker\n";
    for (format, text) in [("json", json.as_str()), ("json", &list), ("yaml", yaml)] {
        for uri in ["secret/app", "secret/app/"] {
            assert!(!import(&fixture, uri, format, text).failure(2, "a Kubernetes Secret").contains("marker"));
        }
    }
    fixture.command(&["patch", "secret/app"]).feed(&json).failure(2, "a Kubernetes Secret");
    assert_eq!(fixture.get("app"), Value::Null);

    fixture.command(&["write", "secret/app"]).feed(&json).success();
    import(&fixture, "secret/other", "yaml", "apiVersion: v1\nkind: Secret\npassword: a").success();
}

#[test]
fn export_imports_to_the_same_values_whatever_it_looks_like() {
    let fixture = Fixture::new();
    let secrets = [
        ("sops", sops_document()["sops"].clone()),
        ("encrypted", sops_document()),
        ("manifest", kubernetes_secret()),
        ("data", json!({"A": "1", "B": "${A}", "C": "it's ${A}", "file": sops_dotenv(), "<<": "x", "2027": "/*"})),
        ("metadata", json!({"created_time": "", "destroyed": false, "version": 1})),
    ];
    for (name, data) in &secrets {
        fixture.put(&format!("old/{name}"), data.clone());
    }
    for format in ["json", "yaml"] {
        let export = |uri: &str| fixture.run(&["export", uri, "--format", format]).success();
        let folder = export("secret/old/");
        import(&fixture, &format!("secret/{format}/"), format, &folder).success();
        import(&fixture, &format!("secret/{format}/"), format, &folder.replace('\n', "\r\n")).warning("wrote 0 of 5");
        fixture.command(&["list", "--dev", "--seed=-", "secret/"]).feed(&folder).success();
        for (name, data) in &secrets {
            assert_eq!(&fixture.get(&format!("{format}/{name}")), data);
            let single = format!("single/{format}/{name}");
            import(&fixture, &format!("secret/{single}"), format, &export(&format!("secret/old/{name}"))).success();
            assert_eq!(&fixture.get(&single), data);
        }
    }

    fixture.put("old/data", json!({"A": "1", "B": "${data_A}", "C": "it's ${data_A}", "file": sops_dotenv()}));
    for format in ["dotenv", "shell"] {
        let naming = ["secret/old/", "--keep-case", "--format", format];
        let exported = fixture.command(&["export"]).args(naming).finish().success();
        fixture.command(&["import"]).args(naming).feed(exported).warning("wrote 0 of 5");
    }
}

#[test]
fn comment_in_json_is_named() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"a": "old"}));
    for text in [
        "{\n  // marker\n  \"a\": 1\n}",
        "{\n  \"a\": \"http://marker\\\"\" /* marker */\n}",
        "{\"a\": [1,\n# marker\n2]}",
        "{\"a\": 1}\n// marker",
        "\n/* marker */ {\"a\": 1}",
    ] {
        for command in [&["import", "--format=json"][..], &["write"], &["patch"], &["rotate"]] {
            let stderr = fixture.command(command).arg("secret/app").feed(text).failure(2, "a comment at line 2");
            assert!(!stderr.contains("marker"), "{stderr}");
        }
    }
    let seed = fixture.command(&["list", "--dev", "--seed=-", "secret/"]).feed("{\"db\": { // marker\n\"a\": 1}}");
    assert!(!seed.failure(2, "a comment").contains("marker"));
    let seed = fixture.command(&["list", "--dev", "--seed=-", "secret/"]).feed("{\"db\": {\"a\": 1 // marker\n}}");
    assert!(!seed.failure(2, "a comment").contains("marker"));

    // Neither a string nor text that isn't JSON has a comment.
    for text in [r##"{"a": "// /* #", }"##, "{\"a\": marker#1}", "#marker", "//marker"] {
        let stderr = fixture.command(&["write", "secret/app"]).feed(text).failure(2, "JSON");
        assert!(!stderr.contains("comment"), "{stderr}");
    }
    assert_eq!(fixture.get("app"), json!({"a": "old"}));
}

#[test]
fn help_and_error_say_that_an_alphabet_lists_characters() {
    let fixture = Fixture::new();
    let rotate = ["rotate", "secret/app#key", "--create", "--generate", "--alphabet=a-zA-Z0-9"];
    fixture.run(&rotate).failure(2, "list each character once, without ranges such as a-z or names");
    let help = fixture.run(&["rotate", "--help"]).success();
    assert!(help.split_whitespace().collect::<Vec<_>>().join(" ").contains("without ranges such as a-z or names"));
}
