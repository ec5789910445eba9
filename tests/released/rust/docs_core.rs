//! The examples in the documentation of baokit-core, as programs that use its calls one by one.

#[test]
fn call_auth_token_info() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let token = client.lookup_self().await?;
        assert_eq!((token.policies(), token.ttl()), (&["root".to_owned()][..], 0)); // without an end
        Ok(())
    });
}

#[test]
fn call_auth_renewal() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(r#"{"auth":{"client_token":"hvs.x","lease_duration":1800,"renewable":true}}"#);
        let renewal = client.renew_self(Some(1800)).await?;
        assert_eq!((renewal.lease_duration(), renewal.is_renewable()), (1800, true)); // seconds
        Ok(())
    });
}

#[test]
fn call_kv2_written() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        let written = client.kv2_write("secret", "app", &data, Some(0)).await?;
        println!("version {} at {}", written.version(), written.created_time());
        assert_eq!(written.version(), 1);
        Ok(())
    });
}

#[test]
fn call_kv2_config_kv2_config() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let mut config = client.kv2_config("secret").await?;
        config.max_versions = 5;
        config.delete_version_after = 7 * 24 * 60 * 60; // seconds
        client.kv2_write_config("secret", &config).await?;
        Ok(())
    });
}

#[test]
fn call_kv2_versions_versions() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        let versions = client.versions("openbao+kv2://secret/app").await?;
        for version in versions.versions() {
            println!("{}: {}, destroyed: {}", version.version(), version.created_time(), version.is_destroyed());
        }
        assert_eq!(versions.current_version(), 1);
        Ok(())
    });
}

#[test]
fn call_metadata_metadata() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        let metadata = client.metadata("openbao+kv2://secret/app").await?;
        assert_eq!(metadata.versions().current_version(), 1);
        assert!(metadata.delete_version_after().is_zero(), "the mount decides");
        Ok(())
    });
}

#[test]
fn call_metadata_metadata_change() {
    use baokit_core::MetadataChange;

    let change = MetadataChange::new()
        .custom("owner", "payments")
        .remove_custom("team")
        .max_versions(20)
        .cas_required(true)
        .delete_version_after(std::time::Duration::from_secs(30 * 86_400));
    assert!(!format!("{change:?}").contains("payments"), "values are not shown");
}

#[test]
fn call_sys_app_role_role() {
    use baokit_core::sys::Role;
    use std::time::Duration;

    let role = Role::new(["crudservice"])
        .token_ttl(Duration::from_secs(20 * 60))
        .token_max_ttl(Duration::from_secs(24 * 60 * 60))
        .secret_id_ttl(Duration::from_secs(10 * 60))
        .secret_id_num_uses(1);
    assert_eq!((role.token_policies[0].as_str(), role.token_ttl), ("crudservice", 1200));
}

#[test]
fn call_sys_mounts_mount_config() {
    use baokit_core::sys::MountConfig;

    let kv2 = MountConfig::kv2().description("secrets of the applications");
    let app_role = MountConfig::new("approle");
}

#[test]
fn call_sys_raft_join() {
    use baokit_core::sys::Join;

    let leader = Join::to("https://openbao-1.internal:8200");
    let leader = leader.ca_pem("-----BEGIN CERTIFICATE-----\n…").non_voter();
}

#[test]
fn config_overview() {
    use baokit_core::{config::Settings, uri::Provider};
    use std::collections::HashMap;

    fn main() -> baokit_core::Result<()> {
        let environment = HashMap::from([
            ("OPENBAO_URL", "https://openbao-1.internal:8200, https://openbao-2.internal:8200"),
            ("VAULT_TOKEN", "hvs.example"),
            ("TENANT_ALLOWED_MOUNTS", "secret"),
        ]);
        let lookup = |key: &str| environment.get(key).map(|value| value.to_string());
        let settings = Settings::from_lookup(Provider::OpenBao, lookup)?;
        assert_eq!(settings.nodes().len(), 2);
        Ok(())
    }
    main().unwrap();
}

#[test]
fn config_settings() {
    use baokit_core::config::{Credential, Settings};
    use baokit_core::uri::Provider;

    fn main() -> baokit_core::Result<()> {
        let settings = Settings::builder(Provider::OpenBao)
            .urls(["https://openbao.internal:8200"])
            .credential(Credential::token("hvs.example"))
            .build()?;
        assert_eq!((settings.deadline().as_secs(), settings.pool_size(), settings.max_concurrent()), (30, 50, 50));
        assert_eq!(settings.describe()["credential"], "token"); // the kind alone
        Ok(())
    }
    main().unwrap();
}

#[test]
fn config_tls() {
    use baokit_core::config::{Credential, Pem, Settings};
    use baokit_core::uri::Provider;

    fn main() -> baokit_core::Result<()> {
        let settings = Settings::builder(Provider::OpenBao)
            .urls(["https://openbao.internal:8200"])
            .credential(Credential::token("hvs.example"))
            .ca(Pem::File("/etc/ssl/openbao-ca.pem".to_owned()))
            .build()?;
        assert!(settings.tls().verify() && settings.tls().ca().is_some() && settings.tls().client().is_none());
        Ok(())
    }
    main().unwrap();
}

#[test]
fn config_pem() {
    use baokit_core::config::Pem;

    let file = Pem::File("/etc/ssl/openbao-ca.pem".to_owned());
    let text = Pem::Text("-----BEGIN PRIVATE KEY-----\n…".into());
    assert_eq!(format!("{file:?} {text:?}"), r#"File("/etc/ssl/openbao-ca.pem") Text([redacted])"#);
}

#[test]
fn config_builder_settings_builder() {
    use baokit_core::{
        config::{Credential, Settings},
        uri::Provider,
    };
    use std::time::Duration;

    fn main() -> baokit_core::Result<()> {
        let settings = Settings::builder(Provider::OpenBao)
            .urls(["https://openbao.internal:8200"])
            .credential(Credential::token("hvs.example"))
            .namespace("team")
            .deadline(Duration::from_secs(10))
            .renewal_threshold(Duration::from_secs(60))
            .pool_size(4)
            .max_concurrent(200)
            .tenant_id("billing")
            .allowed_mounts(["secret"])
            .build()?;
        assert_eq!((settings.deadline().as_secs(), settings.max_concurrent()), (10, 200));
        Ok(())
    }
    main().unwrap();
}

#[test]
fn config_cache_cache_config() {
    use baokit_core::config::{CacheConfig, Credential, Settings};
    use baokit_core::uri::Provider;
    use std::time::Duration;

    fn main() -> baokit_core::Result<()> {
        let cache = CacheConfig::new(Duration::from_secs(60)) // how old an answer may be
            .stale_if_error(Duration::from_secs(300)) // how much older where nobody answers
            .max_entries(1000)
            .max_bytes(8 << 20);
        let settings = Settings::builder(Provider::OpenBao)
            .urls(["https://openbao.internal:8200"])
            .credential(Credential::token("hvs.example"))
            .allowed_mounts(["secret"])
            .cache(cache)
            .build()?;
        assert_eq!(settings.cache(), Some(&cache));
        Ok(())
    }
    main().unwrap();
}

#[test]
fn config_credential_credential() {
    use baokit_core::config::Credential;

    fn main() -> baokit_core::Result<()> {
        let _given = Credential::token("hvs.example");
        let _agent = Credential::token_file("/run/openbao/token");
        let _pod = Credential::kubernetes("app")?.at("kubernetes-west")?;
        let _ci = Credential::jwt("deploy", "eyJhbGciOiJFUzI1NiJ9.e30.c2lnbmF0dXJl")?;
        let _delivered = Credential::wrapped_app_role("role-id", "hvs.wrapping-token", Some("app"))?;
        let _person = Credential::user_pass("ada", "correct horse battery staple")?;
        let _machine = Credential::certificate(Some("app".to_owned()))?;
        let _job = Credential::app_role("role-id", "secret-id")?.inline();
        Ok(())
    }
    main().unwrap();
}

#[test]
fn config_credential_jwt_source() {
    use baokit_core::config::{Credential, JwtSource};

    fn main() -> baokit_core::Result<()> {
        let credential = Credential::jwt_file("app", "/run/identity/jwt")?;
        assert!(matches!(credential, Credential::Jwt { jwt: JwtSource::File(_), .. }));
        Ok(())
    }
    main().unwrap();
}

#[test]
fn config_options_from_options() {
    use baokit_core::config::{Options, SettingsBuilder};
    use std::convert::Infallible;

    fn main() -> Result<(), Box<dyn std::error::Error>> {
        let text = |text: &str| Some(text.to_owned());
        let options = Options { url: text("https://openbao.internal:8200"), timeout: Some(2.5), ..Options::default() };
        let lookup = |key: &str| Ok::<_, Infallible>(if key == "OPENBAO_TOKEN" { text("hvs.example") } else { None });
        let settings = SettingsBuilder::from_options(options, lookup)?.build()?;
        assert_eq!(settings.deadline().as_millis(), 2500);
        Ok(())
    }
    main().unwrap();
}

#[test]
fn config_origin_origin() {
    use baokit_core::config::Origin;

    fn main() -> baokit_core::Result<()> {
        assert_eq!(Origin::parse("HTTPS://Vault.example/")?.as_str(), "https://vault.example:443");
        Ok(())
    }
    main().unwrap();
}

#[test]
fn config_warning_warning() {
    use baokit_core::config::{Credential, Settings, WarningCode};
    use baokit_core::uri::Provider;

    fn main() -> baokit_core::Result<()> {
        let builder = Settings::builder(Provider::OpenBao).credential(Credential::token("hvs.example"));
        let settings = builder.urls(["http://openbao.internal:8200"]).build()?;
        assert_eq!(settings.warnings()[0].code(), WarningCode::PlainHttp);
        Ok(())
    }
    main().unwrap();
}

#[test]
fn drive_host() {
    use baokit_core::http::{Failure, Request, Response};
    use baokit_core::{Client, Host, Now};
    use std::time::Duration;

    struct Canned;

    impl Host for Canned {
        fn now(&self) -> Now {
            Now { monotonic: Duration::ZERO, wall: Duration::from_secs(1_767_225_600) }
        }
        fn random(&self, buffer: &mut [u8]) {
            buffer.fill(4); // in an example only
        }
        async fn send(&self, request: Request) -> Result<Response, Failure> {
            assert_eq!((request.method().as_str(), request.target()), ("GET", "/v1/auth/token/lookup-self"));
            let body = br#"{"data":{"accessor":"a","policies":["app"],"ttl":60,"renewable":true,"num_uses":0}}"#;
            Ok(Response::new(200, body.to_vec().into()).header("Content-Type", b"application/json"))
        }
        async fn sleep(&self, _: Duration) {}
    }

    use baokit_core::config::{Credential, Settings};
    use baokit_core::uri::Provider;
    crate::memory::run(async {
        let settings = Settings::builder(Provider::OpenBao).urls(["http://127.0.0.1:8200"]);
        let settings = settings.credential(Credential::token("hvs.example")).build()?;
        let client = Client::new(Canned, settings);
        assert_eq!(client.lookup_self().await?.ttl(), 60);
        Ok(())
    });
}

#[test]
fn drive_within() {
    use baokit_core::{
        Host,
        http::{Failure, Request, Response},
        within,
    };
    use std::time::Duration;

    async fn hurry<H: Host>(host: &H, request: Request) -> Option<Result<Response, Failure>> {
        within(host, Duration::from_secs(5), host.send(request)).await
    }
}

#[test]
fn error_result() {
    fn main() -> Result<(), baokit_core::Error> {
        fn port(text: &str) -> baokit_core::Result<u16> {
            Ok(baokit_core::config::Origin::parse(text)?.port())
        }
        assert_eq!(port("https://openbao.internal:8200")?, 8200);
        Ok(())
    }
    main().unwrap();
}

#[test]
fn error_family() {
    use baokit_core::{Code, Family};

    assert_eq!(Code::PermissionDenied.family(), Family::Policy);
    assert_eq!(Family::Policy.as_str(), "policy");
}

#[test]
fn error_code() {
    use baokit_core::Code;

    let code = Code::NoLeader;
    assert_eq!((code.as_str(), code.http_status(), code.is_retryable()), ("NO_LEADER", 503, true));
    println!("{code}: {}", code.advice());
}

#[test]
fn error_error() {
    use baokit_core::{Code, Error};

    let error = Error::new(Code::SecretNotFound).about("secret/app/api");
    assert_eq!(error.code().as_str(), "SECRET_NOT_FOUND");
    assert_eq!(
        error.to_string(),
        "SECRET_NOT_FOUND: secret/app/api; check the path; for a folder use list, and for a KVv1 mount openbao+kv1://",
    );
}

#[test]
fn http_new() {
    use baokit_core::{
        config::Origin,
        http::{Method, Request},
    };

    fn main() -> baokit_core::Result<()> {
        let request = Request::new(Method::Get, Origin::parse("https://issuer.example")?, "/jwks.json")
            .with_header("accept", "application/json");
        assert_eq!(request.url(), "https://issuer.example:443/jwks.json");
        Ok(())
    }
    main().unwrap();
}

#[test]
fn operation_client() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app#token", "value").await?;
        assert_eq!(client.read("openbao+kv2://secret/app#token").await?.expose_str()?, "value");
        Ok(())
    });
}

#[test]
fn operation_request() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let mounts = client.request("GET", "sys/mounts", None).await?;
        assert_eq!(mounts.expose()["data"]["secret/"]["type"], "kv");
        Ok(())
    });
}

#[test]
fn operation_lookup_self() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        assert_eq!(client.lookup_self().await?.policies(), ["root"]);
        Ok(())
    });
}

#[test]
fn operation_renew_self() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(r#"{"auth":{"client_token":"hvs.x","lease_duration":1800,"renewable":true}}"#);
        assert_eq!(client.renew_self(Some(1800)).await?.lease_duration(), 1800); // seconds
        Ok(())
    });
}

#[test]
fn operation_revoke_self() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.revoke_self().await?;
        assert!(client.lookup_self().await.is_err());
        Ok(())
    });
}

#[test]
fn operation_cached_fn() {
    use baokit_core::ReadOptions;
    use std::time::Duration;

    let options = ReadOptions::new().max_age(Duration::from_secs(5));
}

#[test]
fn operation_fresh_read_options() {
    use baokit_core::ReadOptions;

    // What another process wrote as version 7 must be there, or a later one.
    let options = ReadOptions::new().min_version(7);

    // As it is now, whatever that costs.
    let options = ReadOptions::new().strong();
}

#[test]
fn operation_kv2_kv2_read() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        client.kv2_write("secret", "app", &data, None).await?;
        use baokit_core::ReadOptions;

        let newest = client.kv2_read("secret", "app", None, ReadOptions::new()).await?;
        assert_eq!(newest.version(), 1);
        Ok(())
    });
}

#[test]
fn operation_kv2_kv2_write() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        assert_eq!(client.kv2_write("secret", "app", &data, Some(0)).await?.version(), 1);
        Ok(())
    });
}

#[test]
fn operation_kv2_kv2_patch() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        client.kv2_write("secret", "app", &data, None).await?;
        let changes = serde_json::json!({"token": "two"}).into();
        assert_eq!(client.kv2_patch("secret", "app", &changes, Some(1)).await?.new_version, 2);
        Ok(())
    });
}

#[test]
fn operation_kv2_kv2_delete() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        client.kv2_write("secret", "app", &data, None).await?;
        client.kv2_delete("secret", "app", &[1]).await?;
        Ok(())
    });
}

#[test]
fn operation_kv2_kv2_undelete() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        client.kv2_write("secret", "app", &data, None).await?;
        client.kv2_delete("secret", "app", &[1]).await?;
        client.kv2_undelete("secret", "app", &[1]).await?;
        Ok(())
    });
}

#[test]
fn operation_kv2_kv2_destroy() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        client.kv2_write("secret", "app", &data, None).await?;
        client.kv2_destroy("secret", "app", &[1]).await?;
        Ok(())
    });
}

#[test]
fn operation_kv2_kv2_versions() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        client.kv2_write("secret", "app", &data, None).await?;
        assert_eq!(client.kv2_versions("secret", "app").await?.current_version(), 1);
        Ok(())
    });
}

#[test]
fn operation_kv2_kv2_metadata() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        client.kv2_write("secret", "app", &data, None).await?;
        assert_eq!(client.kv2_metadata("secret", "app").await?.max_versions(), 0); // the mount decides
        Ok(())
    });
}

#[test]
fn operation_kv2_kv2_write_metadata() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        use baokit_core::MetadataChange;

        client.kv2_write_metadata("secret", "app", &MetadataChange::new().max_versions(20), Some(0)).await?;
        Ok(())
    });
}

#[test]
fn operation_kv2_kv2_patch_metadata() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        client.kv2_write("secret", "app", &data, None).await?;
        use baokit_core::MetadataChange;

        client.kv2_patch_metadata("secret", "app", &MetadataChange::new().custom("owner", "payments"), None).await?;
        Ok(())
    });
}

#[test]
fn operation_kv2_kv2_delete_key() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        client.kv2_write("secret", "app", &data, None).await?;
        client.kv2_delete_key("secret", "app").await?;
        Ok(())
    });
}

#[test]
fn operation_kv2_kv2_list() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        client.kv2_write("secret", "app", &data, None).await?;
        let mut pages = client.kv2_list("secret", "")?;
        assert_eq!(pages.next(&client).await?, Some(vec!["app".to_owned()]));
        Ok(())
    });
}

#[test]
fn operation_kv2_kv2_list_detailed() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        client.kv2_write("secret", "app", &data, None).await?;
        let mut pages = client.kv2_list_detailed("secret", "")?;
        for entry in pages.next(&client).await?.unwrap_or_default() {
            println!("{} {:?}", entry.name, entry.metadata.map(|metadata| metadata.versions().current_version()));
        }
        Ok(())
    });
}

#[test]
fn operation_kv2_kv2_scan() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        client.kv2_write("secret", "app", &data, None).await?;
        assert_eq!(client.kv2_scan("secret", "").await?.keys, ["app"]);
        Ok(())
    });
}

#[test]
fn operation_kv2_kv2_subkeys() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        client.kv2_write("secret", "app", &data, None).await?;
        use baokit_core::ReadOptions;

        let names = client.kv2_subkeys("secret", "app", None, 0, ReadOptions::new()).await?;
        assert_eq!(names.expose(), &serde_json::json!({"token": null}));
        Ok(())
    });
}

#[test]
fn operation_kv2_kv2_config() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        assert_eq!(client.kv2_config("secret").await?.max_versions, 0); // which means 10
        Ok(())
    });
}

#[test]
fn operation_kv2_kv2_write_config() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let mut config = client.kv2_config("secret").await?;
        config.cas_required = true;
        client.kv2_write_config("secret", &config).await?;
        Ok(())
    });
}

#[test]
fn operation_list_pages() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        client.kv2_write("secret", "app", &data, None).await?;
        let mut pages = client.kv2_list("secret", "")?.after("a").limit(100);
        assert_eq!(pages.next(&client).await?, Some(vec!["app".to_owned()]));
        Ok(())
    });
}

#[test]
fn operation_list_next() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let data = serde_json::json!({"token": "one"}).into();
        client.kv2_write("secret", "app", &data, None).await?;
        let mut pages = client.kv2_list("secret", "")?;
        while let Some(names) = pages.next(&client).await? {
            println!("{names:?}");
        }
        Ok(())
    });
}

#[test]
fn operation_list_scan() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        let found = client.kv2_scan("secret", "").await?;
        assert_eq!((found.keys, found.is_complete), (vec!["app".to_owned()], true));
        Ok(())
    });
}

#[test]
fn operation_manage_patch() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        client.patch("openbao+kv2://secret/app", serde_json::json!({"user": "api"})).await?;
        let data = client.read("openbao+kv2://secret/app").await?;
        assert_eq!(data.expose(), &serde_json::json!({"token": "one", "user": "api"}));
        Ok(())
    });
}

#[test]
fn operation_manage_undelete() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        client.delete("openbao+kv2://secret/app").await?;
        client.undelete("openbao+kv2://secret/app", &[1]).await?;
        Ok(())
    });
}

#[test]
fn operation_manage_destroy() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        client.destroy("openbao+kv2://secret/app", &[1]).await?;
        Ok(())
    });
}

#[test]
fn operation_manage_metadata() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        let metadata = client.metadata("openbao+kv2://secret/app").await?;
        assert!(metadata.custom_metadata().is_empty());
        Ok(())
    });
}

#[test]
fn operation_manage_set_owner() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        client.set_owner("openbao+kv2://secret/app", "payments").await?;
        assert_eq!(client.metadata("openbao+kv2://secret/app").await?.custom_metadata()["owner"], "payments");
        Ok(())
    });
}

#[test]
fn operation_manage_list() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        let mut pages = client.list("openbao+kv2://secret/")?;
        assert_eq!(pages.next(&client).await?, Some(vec!["app".to_owned()]));
        Ok(())
    });
}

#[test]
fn operation_rotation_change() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let change = client.write("openbao+kv2://secret/app#token", "one").await?;
        assert_eq!((change.old_version, change.new_version), (0, 1));
        Ok(())
    });
}

#[test]
fn operation_rotation_apply_apply() {
    use baokit_core::{Apply, ApplyError, Secret, SecretValue};

    struct Database;

    impl Apply for Database {
        async fn apply(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
            Ok(()) // ALTER ROLE …
        }
        async fn test(&self, new: &SecretValue) -> Result<(), ApplyError> {
            Ok(()) // log in with it
        }
        async fn undo(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
            Ok(()) // ALTER ROLE … as it was
        }
    }
    crate::memory::run(async {
        let client = crate::memory::server();
        client.rotate_applied("openbao+kv2://secret/database#password", &client.rotation(), &Database).await?;
        Ok(())
    });
}

#[test]
fn operation_rotation_apply_apply_error() {
    use baokit_core::ApplyError;

    let error = ApplyError::new("the database refuses the new password"); // which is not repeated
    assert_eq!(error.to_string(), "the database refuses the new password");
}

#[test]
fn operation_rotation_generator_generator() {
    fn main() -> Result<(), baokit_core::Error> {
        use baokit_core::Generator;

        let pin_pad = Generator::new().length(25).alphabet("0123456789")?;
        let _ = pin_pad;
        // 32 letters and digits, 190 bits.
        let default = Generator::new();
        let _ = default;
        Ok(())
    }
    main().unwrap();
}

#[test]
fn operation_rotation_request_rotation() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        use baokit_core::Generator;

        let uri = "openbao+kv2://secret/app#token";
        client.rotate_with(uri, &client.rotation().value("given")).await?;
        client.rotate_with(uri, &client.rotation().generate(Generator::new().length(48))).await?;
        assert_eq!(client.read(uri).await?.expose_str()?.len(), 48);
        Ok(())
    });
}

#[test]
fn operation_rotation_request_make() {
    fn example<H: baokit_core::Host>(client: &baokit_core::Client<H>) {
        use serde_json::json;

        // Two database users in turn: the one that is replaced can log in until the next rotation.
        let rotation = client.rotation().make(|old, password| {
            let is_a = old.is_some_and(|old| old.expose()["user"] == "app_a");
            let user = if is_a { "app_b" } else { "app_a" };
            json!({"user": user, "password": password.expose()})
        });
        let _ = rotation;
    }
}

#[test]
fn operation_rotation_request_rotated() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let rotation = client.rotation();
        let done = client.rotate_with("openbao+kv2://secret/app#token", &rotation).await?;
        assert!(done.is_recorded && done.operation_id == rotation.operation_id());
        assert_eq!((done.old_version, done.new_version), (0, 1));
        Ok(())
    });
}

#[test]
fn operation_rotation_request_rotation_2() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let rotation = client.rotation();
        assert_eq!(rotation.operation_id().len(), 32);
        Ok(())
    });
}

#[test]
fn operation_rotation_request_resume_rotation() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        let uri = "openbao+kv2://secret/app#token";
        let done = client.rotate_with(uri, &client.rotation()).await?;
        let again = client.rotate_with(uri, &client.resume_rotation(done.operation_id.as_str())).await?;
        assert_eq!(again, done);
        Ok(())
    });
}

#[test]
fn operation_rotation_request_rotate_with() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        let done = client.rotate_with("openbao+kv2://secret/app#token", &client.rotation()).await?;
        assert_eq!((done.old_version, done.new_version), (1, 2));
        Ok(())
    });
}

#[test]
fn operation_search_search() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        let found = client.search("openbao+kv2://secret/", "APP").await?;
        assert_eq!(found.uris[0].as_str(), "openbao+kv2://secret/app");
        assert!(found.is_complete);
        Ok(())
    });
}

#[test]
fn operation_search_search_2() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        assert_eq!(client.search("openbao+kv2://secret/", "app").await?.uris.len(), 1);
        Ok(())
    });
}

#[test]
fn operation_secrets_read() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        let token = client.read("openbao+kv2://secret/app#token").await?;
        assert_eq!((token.expose_str()?, token.version()), ("one", 1));
        Ok(())
    });
}

#[test]
fn operation_secrets_read_with() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        use baokit_core::ReadOptions;

        client.read_with("openbao+kv2://secret/app", ReadOptions::new().min_version(1)).await?;
        Ok(())
    });
}

#[test]
fn operation_secrets_read_uri() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        use baokit_core::{ReadOptions, SecretUri};

        let uri = SecretUri::parse("openbao+kv2://secret/app")?;
        assert_eq!(client.read_uri(&uri, ReadOptions::new()).await?.version(), 1);
        Ok(())
    });
}

#[test]
fn operation_secrets_write() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        let change = client.write("openbao+kv2://secret/app#token", "two").await?;
        assert_eq!((change.old_version, change.new_version), (1, 2));
        Ok(())
    });
}

#[test]
fn operation_secrets_rotate() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        let change = client.rotate("openbao+kv2://secret/app#token", "two").await?;
        assert_eq!((change.old_version, change.new_version), (1, 2));
        Ok(())
    });
}

#[test]
fn operation_secrets_delete() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        client.delete("openbao+kv2://secret/app").await?;
        assert!(client.read("openbao+kv2://secret/app").await.is_err());
        Ok(())
    });
}

#[test]
fn operation_secrets_versions() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        assert_eq!(client.versions("openbao+kv2://secret/app").await?.current_version(), 1);
        Ok(())
    });
}

#[test]
fn operation_sys_sys() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let sys = client.sys(); // of any node; sys.at(url) of that one
        assert!(sys.mounts().await?.contains_key("secret/"));
        Ok(())
    });
}

#[test]
fn operation_sys_at() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        for node in client.settings().nodes() {
            let health = client.sys().at(node.as_str())?.health().await?;
            println!("{node}: sealed: {}", health.sealed);
        }
        assert!(client.sys().at("https://stranger.example").is_err());
        Ok(())
    });
}

#[test]
fn operation_sys_raft() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(r#"{"data":{"config":{"servers":[]}}}"#);
        let raft = client.sys().raft();
        println!("{} members", raft.configuration().await?.servers.len());
        Ok(())
    });
}

#[test]
fn operation_sys_app_role() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        use baokit_core::sys::{MountConfig, Role};

        client.sys().enable_auth("approle", &MountConfig::new("approle")).await?;
        let app_role = client.sys().app_role("approle")?;
        app_role.put_role("app", &Role::new(["default"])).await?;
        let (role_id, secret_id) = (app_role.role_id("app").await?, app_role.secret_id("app").await?);
        let _ = (role_id, secret_id);
        Ok(())
    });
}

#[test]
fn operation_sys_access_policies() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let policy = r#"path "secret/data/app/*" { capabilities = ["read"] }"#;
        client.sys().put_policy("app", policy).await?;
        assert!(client.sys().policies().await?.contains(&"app".to_owned()));
        Ok(())
    });
}

#[test]
fn operation_sys_access_policy() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let policy = r#"path "secret/data/app/*" { capabilities = ["read"] }"#;
        client.sys().put_policy("app", policy).await?;
        assert!(client.sys().policy("app").await?.starts_with("path"));
        Ok(())
    });
}

#[test]
fn operation_sys_access_put_policy() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let policy = r#"path "secret/data/app/*" { capabilities = ["read"] }"#;
        client.sys().put_policy("app", policy).await?;
        assert_eq!(client.sys().policy("app").await?, policy);
        Ok(())
    });
}

#[test]
fn operation_sys_access_delete_policy() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let policy = r#"path "secret/data/app/*" { capabilities = ["read"] }"#;
        client.sys().put_policy("app", policy).await?;
        client.sys().delete_policy("app").await?;
        assert_eq!(client.sys().policy("app").await.unwrap_err().code(), baokit_core::Code::NotFound);
        Ok(())
    });
}

#[test]
fn operation_sys_access_app_role() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        use baokit_core::sys::{MountConfig, Role};

        client.sys().enable_auth("approle", &MountConfig::new("approle")).await?;
        let app_role = client.sys().app_role("approle")?;
        app_role.put_role("app", &Role::new(["default"])).await?;
        assert_eq!(app_role.roles().await?, ["app"]);
        Ok(())
    });
}

#[test]
fn operation_sys_access_roles() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
        let app_role = client.sys().app_role("approle")?;
        app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
        assert_eq!(app_role.roles().await?, ["app"]);
        Ok(())
    });
}

#[test]
fn operation_sys_access_role() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
        let app_role = client.sys().app_role("approle")?;
        app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
        let mut role = app_role.role("app").await?;
        role.token_num_uses = 10; // requests
        app_role.put_role("app", &role).await?;
        Ok(())
    });
}

#[test]
fn operation_sys_access_put_role() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
        let app_role = client.sys().app_role("approle")?;
        use baokit_core::sys::Role;
        use std::time::Duration;

        let role = Role::new(["app"]).token_ttl(Duration::from_secs(1200)).secret_id_num_uses(1);
        app_role.put_role("app", &role).await?;
        assert_eq!(app_role.role("app").await?.token_ttl, 1200);
        Ok(())
    });
}

#[test]
fn operation_sys_access_delete_role() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
        let app_role = client.sys().app_role("approle")?;
        app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
        app_role.delete_role("app").await?;
        assert!(app_role.roles().await?.is_empty());
        Ok(())
    });
}

#[test]
fn operation_sys_access_role_id() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
        let app_role = client.sys().app_role("approle")?;
        app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
        let role_id = app_role.role_id("app").await?;
        assert!(!role_id.expose_str()?.is_empty());
        Ok(())
    });
}

#[test]
fn operation_sys_access_secret_id() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
        let app_role = client.sys().app_role("approle")?;
        app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
        let made = app_role.secret_id("app").await?;
        println!("accessor {}, {} s, {} log-ins", made.accessor, made.ttl, made.num_uses);
        assert!(!made.secret_id.expose_str()?.is_empty());
        Ok(())
    });
}

#[test]
fn operation_sys_access_wrapped_secret_id() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
        let app_role = client.sys().app_role("approle")?;
        app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
        use std::time::Duration;

        let wrapped = app_role.wrapped_secret_id("app", Duration::from_secs(300)).await?;
        assert_eq!((wrapped.ttl, wrapped.creation_path.as_str()), (300, "auth/approle/role/app/secret-id"));
        Ok(())
    });
}

#[test]
fn operation_sys_access_destroy_secret_id() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
        let app_role = client.sys().app_role("approle")?;
        app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
        let made = app_role.secret_id("app").await?;
        app_role.destroy_secret_id("app", &made.accessor).await?;
        Ok(())
    });
}

#[test]
fn operation_sys_cluster_health() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let health = client.sys().health().await?;
        assert!(health.initialized && !health.sealed && !health.standby);
        Ok(())
    });
}

#[test]
fn operation_sys_cluster_seal_status() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let status = client.sys().seal_status().await?;
        println!("{} of {} shares given", status.progress, status.threshold);
        assert!(!status.sealed);
        Ok(())
    });
}

#[test]
fn operation_sys_cluster_leader() {
    use crate::memory::{answering, run};
    run(async {
        let client =
            answering(r#"{"ha_enabled":true,"is_self":false,"leader_address":"https://openbao-2.internal:8200"}"#);
        let leader = client.sys().leader().await?;
        assert_eq!(leader.leader_address, "https://openbao-2.internal:8200"); // empty while there is none
        Ok(())
    });
}

#[test]
fn operation_sys_cluster_ha_status() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(
            r#"{"data":{"nodes":[{"hostname":"openbao-1","api_address":"https://openbao-1.internal:8200","cluster_address":"https://openbao-1.internal:8201","active_node":true,"last_echo":null,"version":"2.7.2"}]}}"#,
        );
        let nodes = client.sys().ha_status().await?;
        let leader = nodes.iter().find(|node| node.active_node);
        assert_eq!(leader.map(|node| node.hostname.as_str()), Some("openbao-1"));
        Ok(())
    });
}

#[test]
fn operation_sys_cluster_version_history() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(
            r#"{"data":{"keys":["2.6.2","2.7.2"],"key_info":{"2.6.2":{"timestamp_installed":"2026-01-01T00:00:00Z","previous_version":null},"2.7.2":{"timestamp_installed":"2026-06-01T00:00:00Z","previous_version":"2.6.2"}}}}"#,
        );
        let history = client.sys().version_history().await?;
        assert_eq!(history.last().map(|last| last.version.as_str()), Some("2.7.2"));
        Ok(())
    });
}

#[test]
fn operation_sys_cluster_init() {
    use crate::memory::{answering, run};
    run(async {
        let client =
            answering(r#"{"keys_base64":["c2hhcmUtMQ==","c2hhcmUtMg==","c2hhcmUtMw=="],"root_token":"hvs.root"}"#);
        fn hand_over(_: &str) {}
        let made = client.sys().init(3, 2).await?; // three shares, of which two open a node
        for share in &made.shares {
            hand_over(share.expose_str()?);
        }
        assert_eq!(made.root_token.expose_str()?, "hvs.root");
        Ok(())
    });
}

#[test]
fn operation_sys_cluster_unseal() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(
            r#"{"type":"shamir","initialized":true,"sealed":true,"t":3,"n":5,"progress":1,"version":"2.7.2","storage_type":"raft"}"#,
        );
        let status = client.sys().unseal("c2hhcmUtMQ==").await?; // base64 as `init` told it, or hexadecimal
        assert_eq!((status.progress, status.threshold, status.sealed), (1, 3, true));
        Ok(())
    });
}

#[test]
fn operation_sys_cluster_reset_unseal() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let status = client.sys().reset_unseal().await?;
        assert_eq!(status.progress, 0);
        Ok(())
    });
}

#[test]
fn operation_sys_cluster_seal() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.sys().seal().await?;
        assert!(client.sys().health().await?.sealed);
        Ok(())
    });
}

#[test]
fn operation_sys_cluster_step_down() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.sys().step_down().await?;
        Ok(())
    });
}

#[test]
fn operation_sys_leases_renew_lease() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(r#"{"lease_id":"database/creds/app/x","lease_duration":3600,"renewable":true}"#);
        use std::time::Duration;

        let lease = client.sys().renew_lease("database/creds/app/x", Some(Duration::from_secs(3600))).await?;
        println!("good for {} s more", lease.lease_duration); // what the engine allowed
        assert_eq!(lease.lease_duration, 3600);
        Ok(())
    });
}

#[test]
fn operation_sys_leases_revoke_lease() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(r#"null"#);
        client.sys().revoke_lease("database/creds/app/x").await?;
        Ok(())
    });
}

#[test]
fn operation_sys_leases_lookup_lease() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(
            r#"{"data":{"id":"database/creds/app/x","issue_time":"2026-01-01T00:00:00Z","expire_time":"2026-01-01T01:00:00Z","last_renewal":null,"renewable":true,"ttl":3600}}"#,
        );
        let lease = client.sys().lookup_lease("database/creds/app/x").await?;
        assert!(lease.renewable && lease.ttl > 0); // seconds
        Ok(())
    });
}

#[test]
fn operation_sys_leases_reply() {
    use baokit_core::{Reply, SecretValue};

    let document =
        r#"{"lease_id":"database/creds/app/x","lease_duration":3600,"renewable":true,"data":{"username":"v-1"}}"#;
    let reply = Reply::from(serde_json::from_str::<SecretValue>(document).unwrap());
    assert_eq!(reply.lease_id(), Some("database/creds/app/x"));
    assert_eq!((reply.lease_duration(), reply.is_renewable()), (3600, true));
    assert_eq!(reply.expose()["data"]["username"], "v-1");
}

#[test]
fn operation_sys_mounts_mounts() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let mounts = client.sys().mounts().await?;
        assert!(mounts["secret/"].is_kv2());
        Ok(())
    });
}

#[test]
fn operation_sys_mounts_enable_mount() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        use baokit_core::sys::MountConfig;

        client.sys().enable_mount("team", &MountConfig::kv2().description("the team's secrets")).await?;
        client.kv2_write("team", "app/api", &"{}".parse::<serde_json::Value>().unwrap().into(), None).await?;
        Ok(())
    });
}

#[test]
fn operation_sys_mounts_disable_mount() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.sys().disable_mount("secret").await?; // with every secret in it
        assert!(!client.sys().mounts().await?.contains_key("secret/"));
        Ok(())
    });
}

#[test]
fn operation_sys_mounts_auths() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let methods = client.sys().auths().await?;
        assert_eq!(methods["token/"].kind, "token");
        Ok(())
    });
}

#[test]
fn operation_sys_mounts_enable_auth() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        use baokit_core::sys::MountConfig;

        client.sys().enable_auth("approle", &MountConfig::new("approle")).await?;
        assert!(client.sys().auths().await?.contains_key("approle/"));
        Ok(())
    });
}

#[test]
fn operation_sys_mounts_disable_auth() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
        client.sys().disable_auth("approle").await?;
        assert!(!client.sys().auths().await?.contains_key("approle/"));
        Ok(())
    });
}

#[test]
fn operation_sys_raft_raft() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(
            r#"{"data":{"healthy":true,"failure_tolerance":1,"leader":"n1","voters":["n1","n2","n3"],"servers":{}}}"#,
        );
        let raft = client.sys().raft();
        assert_eq!(raft.autopilot_state().await?.voters.len(), 3);
        Ok(())
    });
}

#[test]
fn operation_sys_raft_join() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(r#"{"joined":true}"#);
        use baokit_core::sys::Join;

        client.sys().raft().join("https://openbao-1.internal:8200").await?;
        client.sys().raft().join(Join::to("https://openbao-1.internal:8200").non_voter()).await?;
        Ok(())
    });
}

#[test]
fn operation_sys_raft_configuration() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(
            r#"{"data":{"config":{"index":7,"servers":[{"node_id":"n1","address":"openbao-1.internal:8201","leader":true,"voter":true}]}}}"#,
        );
        let members = client.sys().raft().configuration().await?.servers;
        assert!(members.iter().any(|member| member.leader && member.voter));
        Ok(())
    });
}

#[test]
fn operation_sys_raft_remove_peer() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(r#"null"#);
        client.sys().raft().remove_peer("n3").await?; // the node was stopped before
        Ok(())
    });
}

#[test]
fn operation_sys_raft_promote() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(r#"null"#);
        client.sys().raft().promote("n3").await?;
        Ok(())
    });
}

#[test]
fn operation_sys_raft_demote() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(r#"null"#);
        client.sys().raft().demote("n3").await?;
        Ok(())
    });
}

#[test]
fn operation_sys_raft_autopilot_state() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(
            r#"{"data":{"healthy":true,"failure_tolerance":1,"leader":"n1","voters":["n1","n2","n3"],"servers":{}}}"#,
        );
        let state = client.sys().raft().autopilot_state().await?;
        assert!(state.healthy && state.failure_tolerance > 0); // voters that may fail
        Ok(())
    });
}

#[test]
fn operation_sys_raft_autopilot_configuration() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(
            r#"{"data":{"cleanup_dead_servers":false,"dead_server_last_contact_threshold":"24h0m0s","last_contact_threshold":"10s","max_trailing_logs":1000,"min_quorum":0,"server_stabilization_time":"10s"}}"#,
        );
        let configuration = client.sys().raft().autopilot_configuration().await?;
        assert_eq!(configuration.last_contact_threshold, "10s");
        Ok(())
    });
}

#[test]
fn operation_sys_raft_set_autopilot_configuration() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(
            r#"{"data":{"cleanup_dead_servers":false,"dead_server_last_contact_threshold":"24h0m0s","last_contact_threshold":"10s","max_trailing_logs":1000,"min_quorum":0,"server_stabilization_time":"10s"}}"#,
        );
        let mut configuration = client.sys().raft().autopilot_configuration().await?;
        configuration.cleanup_dead_servers = true;
        configuration.min_quorum = 3;
        client.sys().raft().set_autopilot_configuration(&configuration).await?;
        Ok(())
    });
}

#[test]
fn operation_sys_raft_snapshot() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(r#"{"ha_enabled":true,"is_self":true,"leader_address":"http://127.0.0.1:8200"}"#);
        let snapshot: Vec<u8> = client.sys().raft().snapshot(Vec::new()).await?; // or a std::fs::File
        assert!(!snapshot.is_empty());
        Ok(())
    });
}

#[test]
fn operation_sys_raft_restore() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(r#"{"ha_enabled":true,"is_self":true,"leader_address":"http://127.0.0.1:8200"}"#);
        let file = std::io::Cursor::new(b"a snapshot".to_vec());
        client.sys().raft().restore(file).await?; // a std::fs::File, say
        Ok(())
    });
}

#[test]
fn operation_sys_raft_restore_force() {
    use crate::memory::{answering, run};
    run(async {
        let client = answering(r#"{"ha_enabled":true,"is_self":true,"leader_address":"http://127.0.0.1:8200"}"#);
        let file = std::io::Cursor::new(b"a snapshot".to_vec());
        client.sys().raft().restore_force(file).await?;
        Ok(())
    });
}

#[test]
fn operation_sys_wrapping_wrap() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        use std::time::Duration;

        let wrapped = client.sys().wrap(serde_json::json!({"pin": "1234"}), Duration::from_secs(60)).await?;
        let document = client.sys().unwrap(wrapped.token).await?; // once
        assert_eq!(document.expose()["data"]["pin"], "1234");
        Ok(())
    });
}

#[test]
fn operation_sys_wrapping_wrapping_lookup() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let ttl = std::time::Duration::from_secs(60);
        let wrapped = client.sys().wrap(serde_json::json!({"pin": "1234"}), ttl).await?;
        let info = client.sys().wrapping_lookup(wrapped.token).await?;
        assert_eq!((info.creation_path.as_str(), info.creation_ttl), ("sys/wrapping/wrap", 60));
        Ok(())
    });
}

#[test]
fn operation_sys_wrapping_rewrap() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let ttl = std::time::Duration::from_secs(60);
        let wrapped = client.sys().wrap(serde_json::json!({"pin": "1234"}), ttl).await?;
        let fresh = client.sys().rewrap(wrapped.token.clone()).await?;
        assert!(client.sys().unwrap(wrapped.token).await.is_err(), "the old one is spent");
        assert_eq!(client.sys().unwrap(fresh.token).await?.expose()["data"]["pin"], "1234");
        Ok(())
    });
}

#[test]
fn operation_sys_wrapping_unwrap() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let ttl = std::time::Duration::from_secs(60);
        let wrapped = client.sys().wrap(serde_json::json!({"pin": "1234"}), ttl).await?;
        use baokit_core::Code;

        let document = client.sys().unwrap(wrapped.token.clone()).await?;
        assert_eq!(document.expose()["data"]["pin"], "1234");
        let again = client.sys().unwrap(wrapped.token).await.unwrap_err();
        assert_eq!(again.code(), Code::WrappingTokenSpent);
        Ok(())
    });
}

#[test]
fn operation_transfer_copied() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        let copied = client.copy("openbao+kv2://secret/app", "openbao+kv2://secret/spare", false).await?;
        assert_eq!((copied.source_version, copied.old_version, copied.new_version), (1, 0, 1));
        Ok(())
    });
}

#[test]
fn operation_transfer_copy() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        client.copy("openbao+kv2://secret/app", "openbao+kv2://secret/spare", false).await?;
        Ok(())
    });
}

#[test]
fn operation_transfer_delete_copied() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        let copied = client.copy("openbao+kv2://secret/app", "openbao+kv2://secret/new", false).await?;
        client.set_owner("openbao+kv2://secret/new", "payments").await?;
        client.delete_copied("openbao+kv2://secret/app", &copied).await?;
        assert!(client.read("openbao+kv2://secret/app").await.is_err());
        Ok(())
    });
}

#[test]
fn operation_transfer_move_to() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        client.move_to("openbao+kv2://secret/app", "openbao+kv2://secret/new", false).await?;
        assert!(client.read("openbao+kv2://secret/app").await.is_err());
        Ok(())
    });
}

#[test]
fn operation_watch_watch() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        use std::time::Duration;

        let mut watch = client.watch("openbao+kv2://secret/app")?.every(Duration::from_secs(5));
        assert_eq!(client.next_version(&mut watch).await?.version(), 1);
        Ok(())
    });
}

#[test]
fn operation_watch_watch_2() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        let watch = client.watch("openbao+kv2://secret/app")?;
        assert!(client.watch("openbao+kv2://secret/app#token").is_err());
        let _ = watch;
        Ok(())
    });
}

#[test]
fn operation_watch_next_version() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        let mut watch = client.watch("openbao+kv2://secret/app")?;
        assert_eq!(client.next_version(&mut watch).await?.version(), 1); // then each that follows
        Ok(())
    });
}

#[test]
fn secret_secret_value() {
    use baokit_core::SecretValue;

    let value = SecretValue::from("hunter2");
    assert_eq!(format!("{value:?}"), "SecretValue([redacted])");
    assert_eq!(value.expose(), "hunter2");
}

#[test]
fn secret_secret() {
    use crate::memory::{run, server};
    run(async {
        let client = server();
        client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
        let secret = client.read("openbao+kv2://secret/app").await?;
        assert_eq!((secret.version(), secret.expose()["token"].as_str()), (1, Some("one")));
        assert!(!format!("{secret:?}").contains("one"), "values are not shown");
        Ok(())
    });
}

#[test]
fn secret_to_json() {
    fn main() -> Result<(), baokit_core::Error> {
        let bytes = baokit_core::to_json(&["a secret"])?;
        assert_eq!(bytes.as_slice(), br#"["a secret"]"#);
        Ok(())
    }
    main().unwrap();
}

#[test]
fn session_cache_metrics_cache_metrics() {
    use baokit_core::{CacheMetrics, HIT_AGE_BOUNDS};

    let metrics = CacheMetrics::default(); // client.cache_metrics()
    for (bound, hits) in HIT_AGE_BOUNDS.iter().zip(metrics.hit_ages) {
        println!("younger than {} s: {hits}", bound.as_secs());
    }
}

#[test]
fn session_cache_partition_partition() {
    use baokit_core::{Partition, ReadOptions};

    let caller = Partition::new("tenant-a", "user-1", "billing", Some("0ZcOCORZNYy-DWpqq30jZyJGHTN0d2HglBV3uiguA4I"));
    assert_ne!(caller, Partition::new("tenant-a", "user-1billing", "", None));
    let options = ReadOptions::new().partition(caller);
}

#[test]
fn uri_secret_uri() {
    use baokit_core::uri::SecretUri;

    fn main() -> baokit_core::Result<()> {
        let uri = SecretUri::parse("OpenBao+KV2://secret/app/%61pi?version=3#token")?;
        assert_eq!(uri.as_str(), "openbao+kv2://secret/app/api#token?version=3");
        assert_eq!((uri.mount().as_ref(), uri.path().as_ref()), ("secret", "app/api"));
        assert_eq!(uri.fragment().as_deref(), Some("token"));
        Ok(())
    }
    main().unwrap();
}

#[test]
fn uri_parse_options() {
    use baokit_core::uri::{ParseOptions, SecretUri};

    fn main() -> baokit_core::Result<()> {
        let legacy = ParseOptions::new().accept_legacy(true);
        assert_eq!(legacy.parse(" openbao+kv2://secret//app ")?, SecretUri::parse("openbao+kv2://secret/app")?);

        let everything = ParseOptions::new().wildcard(true).parse_prefix("openbao+kv2://secret/app/*")?;
        assert!(everything.is_wildcard());
        Ok(())
    }
    main().unwrap();
}

#[test]
fn uri_path_mount() {
    use baokit_core::uri::path::Mount;

    assert_eq!(Mount::parse("secret").unwrap().wire(), "secret");
}

#[test]
fn uri_path_secret_path() {
    use baokit_core::uri::path::SecretPath;

    assert_eq!(SecretPath::parse("app/käse").unwrap().wire(), "app/k%C3%A4se");
}

#[test]
fn uri_path_api_path() {
    use baokit_core::{Code, uri::path::ApiPath};

    assert_eq!(ApiPath::parse("sys/health").unwrap().wire(), "sys/health");
    assert_eq!(ApiPath::parse("../sys/seal").unwrap_err().code(), Code::IllegalSegment);
}

#[test]
fn uri_pointer_secret_pointer() {
    use baokit_core::uri::{PointerTarget, SecretPointer};

    fn main() -> baokit_core::Result<()> {
        let pointer = SecretPointer::parse("file:db-password")?;
        assert_eq!(pointer.as_str(), "file:primary:db-password");
        assert_eq!(pointer.target(), PointerTarget::File { store: "primary", name: "db-password" });
        Ok(())
    }
    main().unwrap();
}

#[test]
fn uri_pointer_secret_ref() {
    use baokit_core::uri::SecretRef;

    fn main() -> baokit_core::Result<()> {
        assert!(matches!(SecretRef::parse("openbao+kv2://secret/app#token")?, SecretRef::Uri(_)));
        assert!(matches!(SecretRef::parse("file:db-password")?, SecretRef::Pointer(_)));
        Ok(())
    }
    main().unwrap();
}

#[test]
fn uri_prefix_secret_prefix() {
    use baokit_core::uri::SecretPrefix;

    fn main() -> baokit_core::Result<()> {
        let folder = SecretPrefix::parse("openbao+kv2://secret/app")?;
        assert_eq!(folder.as_str(), "openbao+kv2://secret/app/");
        assert_eq!(SecretPrefix::parse("openbao+kv2://secret/")?.path_wire(), "");
        Ok(())
    }
    main().unwrap();
}

#[test]
fn uri_provider_provider() {
    use baokit_core::uri::Provider;

    fn main() -> baokit_core::Result<()> {
        assert_eq!("OpenBao+KV2".parse::<Provider>()?.as_str(), "openbao+kv2");
        Ok(())
    }
    main().unwrap();
}

#[test]
fn uri_tenant_tenant_guard() {
    use baokit_core::{
        Code,
        uri::{SecretUri, tenant::TenantGuard},
    };

    fn main() -> baokit_core::Result<()> {
        let guard = TenantGuard::new("dev", ["secret"])?;
        let uri = guard.admit(SecretUri::parse("openbao+kv2://secret/app")?)?;
        assert_eq!(uri.path(), "app");

        let refused = guard.admit(SecretUri::parse("openbao+kv2://other/app")?).unwrap_err();
        assert_eq!(refused.code(), Code::TenantMountMismatch);
        assert_eq!(TenantGuard::new("dev", ["sys"]).unwrap_err().code(), Code::InvalidSetting);
        Ok(())
    }
    main().unwrap();
}
