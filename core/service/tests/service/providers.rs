//! Custom providers: registration, lookup by reference, and the file allowlist.

use crate::support::provider::{FakeProvider, providers};
use crate::support::{OPEN, Service, TestRequest, client_settings};

use std::future::ready;
use std::sync::Arc;

use baokit_core::uri::{Provider, SecretPointer};
use baokit_core::{Client, Code as CoreCode, Error as CoreError};
use baokit_service::providers::{AllowedFiles, BoxFuture, Found, Providers, Strategy, VersionEntry, VersionList};
use baokit_service::settings::Settings;
use baokit_service::{Caller, Code, Result};
use serde_json::json;

#[test]
fn provider_is_found_by_exact_uri_scheme() {
    let providers = providers(&["azure", "db"], &FakeProvider::default());
    assert_eq!(providers.names().collect::<Vec<_>>(), ["azure", "db"]);
    assert_eq!(format!("{providers:?}"), r#"{"azure", "db"}"#);
    for uri in ["azure://vault/name", "db:credentials:1"] {
        assert!(providers.find(uri).is_some(), "{uri}");
    }
    for absent in [
        "",
        "azur://x",
        "azure+kv://vault/name",
        "azure+://x",
        "azure2://x",
        "openbao+kv2://secret/azure:",
        "AZURE://x",
        "://azure",
        "+azure://x",
    ] {
        assert!(providers.find(absent).is_none(), "{absent}");
    }
}

#[test]
fn invalid_or_reserved_provider_name_is_rejected() {
    for name in ["", "Azure", "azure+kv", "a:b", "a b", "ä", "openbao", "hashicorp", &"a".repeat(33)] {
        let error = Providers::default().with(name, Arc::new(FakeProvider::default())).unwrap_err();
        assert_eq!(error.code(), baokit_core::Code::InvalidSetting, "{name}");
    }
}

#[test]
fn current_version_is_last_entry() {
    let list = VersionList::new(vec![VersionEntry::new(1), VersionEntry::new(2)]);
    assert_eq!(list.current_version, Some(2));
    assert_eq!(VersionList::new(Vec::new()).current_version, None);
    let json = serde_json::to_string(&VersionEntry::new(1)).unwrap();
    assert_eq!(json, r#"{"version":1,"created_time":null,"deletion_time":null,"destroyed":false}"#);
}

fn allowed(names: &str) -> baokit_core::Result<AllowedFiles> {
    let lookup = |key: &str| (key == "FILE_ALLOWED_NAMES").then(|| names.to_owned());
    Settings::from_lookup(lookup).map(|settings| settings.allowed_files)
}

#[test]
fn only_listed_files_are_admitted() {
    let files = allowed("db-password, certs:key, FILE:other:a").unwrap();
    let admits = |text: &str| files.admit(&SecretPointer::parse(text).unwrap());
    for text in ["file:db-password", "file:primary:db-password", "File:certs:key", "file:other:a"] {
        assert!(admits(text).is_ok(), "{text}");
    }
    for text in ["file:key", "file:primary:key", "file:certs:db-password", "file:DB-password", "file:a"] {
        assert_eq!(admits(text).unwrap_err().code(), Code::PolicyDenied, "{text}");
    }
    assert!(admits("db:credentials:3f2504e0-4f89-11d3-9a0c-0305e82c3301").is_err());
    assert!(AllowedFiles::default().admit(&SecretPointer::parse("file:a").unwrap()).is_err());
    for names in ["../a", "primary:..", "a/b", "a:b:c", ".a", "*", "file:"] {
        assert_eq!(allowed(names).unwrap_err().code(), baokit_core::Code::InvalidSetting, "{names}");
    }
}

/// A provider of database rows, optionally scoped to one tenant and caller.
struct Rows(Option<String>);

impl Strategy for Rows {
    fn on_behalf_of(&self, tenant_id: &str, caller: &Caller) -> Option<Arc<dyn Strategy>> {
        Some(Arc::new(Self(Some(format!("{tenant_id}/{}", caller.subject())))))
    }

    fn read<'a>(&'a self, _: &'a str, _: Option<&'a str>) -> BoxFuture<'a, Result<Found>> {
        let absent = || CoreError::new(CoreCode::SecretNotFound).into();
        Box::pin(ready(self.0.as_deref().map(Found::new).ok_or_else(absent)))
    }
}

#[test]
fn custom_provider_receives_tenant_and_caller() {
    let service = Service::with(&[], |enforcer, _| {
        enforcer.providers(Providers::default().with("db", Arc::new(Rows(None))).unwrap())
    });
    let row = TestRequest::value("db:credentials:3f2504e0-4f89-11d3-9a0c-0305e82c3301");
    assert_eq!(service.alice(&row).ok()["value"], "dev/alice");
    assert_eq!(service.send(&row.bearer(&service.token(json!({"sub": "bob"})))).ok()["value"], "dev/bob");
}

#[test]
fn each_provider_uses_allowed_mounts_of_its_client() {
    let service = Service::with(OPEN, |enforcer, world| {
        let settings =
            client_settings(baokit_core::Settings::builder(Provider::HashiCorp).urls(["http://127.0.0.1:2"]));
        let settings = settings.allowed_mounts(["spare"]).build().unwrap();
        enforcer.client(Arc::new(Client::new(world.clone(), settings)))
    });
    let code = |uri: &str| service.send(&TestRequest::value(uri)).body["code"].clone();
    for refused in ["openbao+kv2://spare/app", "hashicorp+kv2://secret/app", "hashicorp+kv2://old/app"] {
        assert_eq!(code(refused), "TENANT_MOUNT_MISMATCH", "{refused}");
    }
    assert_eq!(code("openbao+kv2://secret/app"), "SECRET_NOT_FOUND");
    assert_ne!(code("hashicorp+kv2://spare/app"), "TENANT_MOUNT_MISMATCH");
}
