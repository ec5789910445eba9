//! Tests file pointers on real files: allowed files are readable, and nothing escapes the folder.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use baokit::service::FileStrategy;
use baokit_service::Code;
use baokit_service::providers::Strategy;
use baokit_service::settings::Settings;

/// A temporary folder for one test.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("baokit-files-{name}-{}", std::process::id()));
        fs::create_dir_all(path.join("secrets")).unwrap();
        Self(path)
    }

    fn secrets(&self) -> PathBuf {
        self.0.join("secrets")
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.secrets().join(name), content).unwrap();
    }

    fn strategy(&self, names: &str) -> FileStrategy {
        strategy(&self.secrets(), names).unwrap()
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn strategy(folder: &Path, names: &str) -> baokit::Result<FileStrategy> {
    let lookup = |key: &str| match key {
        "FILE_MOUNT_PATH" => Some(folder.to_str().unwrap().to_owned()),
        "FILE_ALLOWED_NAMES" => Some(names.to_owned()),
        _ => None,
    };
    Settings::from_lookup(lookup).map(|settings| FileStrategy::new(&settings))
}

async fn text(files: &FileStrategy, pointer: &str) -> String {
    files.read(pointer, None).await.unwrap().value.expose_str().unwrap().to_owned()
}

async fn code(files: &FileStrategy, pointer: &str) -> Code {
    files.read(pointer, None).await.unwrap_err().code()
}

#[tokio::test]
async fn bom_and_trailing_newline_of_single_line_are_stripped() {
    let folder = Folder::new("read");
    for (content, expected) in [
        ("hunter2", "hunter2"),
        ("hunter2\n", "hunter2"),
        ("hunter2\r\n", "hunter2"),
        ("\u{feff}hunter2\r\n", "hunter2"),
        ("hunter2\n\n", "hunter2\n\n"),
        (" two\nlines \n", " two\nlines \n"),
        ("\u{feff}-----BEGIN-----\r\nkey\r\n-----END-----\r\n", "-----BEGIN-----\r\nkey\r\n-----END-----\r\n"),
        ("\r", "\r"),
        ("\n", ""),
        ("", ""),
    ] {
        folder.write("db-password", content);
        let files = folder.strategy("db-password");
        assert_eq!(text(&files, "file:primary:db-password").await, expected, "{content:?}");
        assert_eq!(text(&files, "file:db-password").await, expected);
    }
}

#[tokio::test]
async fn file_is_reread_on_every_access() {
    let folder = Folder::new("anew");
    let files = folder.strategy("a");
    assert_eq!(code(&files, "file:a").await, Code::Core(baokit_core::Code::SecretNotFound));
    folder.write("a", "one");
    assert_eq!(text(&files, "file:a").await, "one");
    folder.write("a", "two");
    assert_eq!(text(&files, "file:a").await, "two");
}

#[tokio::test]
async fn unlisted_file_is_denied_whether_or_not_it_exists() {
    let folder = Folder::new("denied");
    folder.write("there", "canary");
    folder.write("allowed", "value");
    let files = folder.strategy("allowed").with_store("other", folder.secrets());
    let mut strings = Vec::new();
    for pointer in ["file:there", "file:absent", "file:other:allowed", "file:nowhere:allowed", "file:Allowed"] {
        let error = files.read(pointer, None).await.unwrap_err();
        assert_eq!((error.code(), error.code().status()), (Code::PolicyDenied, 403), "{pointer}");
        strings.push(error.to_string());
    }
    strings.dedup();
    assert_eq!(strings.len(), 1, "{strings:?}");
    assert_eq!(code(&folder.strategy(""), "file:allowed").await, Code::PolicyDenied);
}

#[tokio::test]
async fn path_traversal_is_rejected() {
    let folder = Folder::new("traversal");
    fs::write(folder.0.join("outside"), "canary").unwrap();
    let files = folder.strategy("inside");
    for pointer in [
        "file:../outside",
        "file:primary:../outside",
        "file:primary:..",
        "file:primary:/etc/passwd",
        "file:primary:%2e%2e%2foutside",
        "file:primary:a/../../outside",
        "file:primary:..\\outside",
        "file:primary:inside\0",
        "file:..:outside",
        "db:credentials:3f2504e0-4f89-11d3-9a0c-0305e82c3301",
    ] {
        assert_eq!(code(&files, pointer).await, Code::Core(baokit_core::Code::InvalidPointer), "{pointer}");
    }
    for names in ["../outside", "primary:..", "a/b", "/etc/passwd", "a:b:c", ".hidden"] {
        let error = strategy(&folder.secrets(), names).unwrap_err();
        assert_eq!(error.code(), baokit::Code::InvalidSetting, "{names}");
        assert!(error.to_string().contains("FILE_ALLOWED_NAMES"));
    }
}

#[tokio::test]
async fn missing_file_error_explains_cause() {
    let folder = Folder::new("missing");
    symlink("absent", folder.secrets().join("dangling")).unwrap();
    let files = folder.strategy("a,dangling");
    for (pointer, cause) in [("file:a", "has no file with this name"), ("file:dangling", "target doesn't exist")] {
        let error = files.read(pointer, None).await.unwrap_err();
        assert_eq!(error.code(), Code::Core(baokit_core::Code::SecretNotFound));
        let text = error.to_string();
        assert!(text.contains(cause) && !text.contains(folder.0.to_str().unwrap()), "{text}");
    }
}

#[tokio::test]
async fn utf16_is_rejected_with_or_without_bom() {
    let folder = Folder::new("utf16");
    for text in ["\u{feff}hunter2\r\n", "hunter2"] {
        for encode in [u16::to_le_bytes, u16::to_be_bytes] {
            folder.write("a", text.encode_utf16().flat_map(encode).collect::<Vec<_>>());
            let error = folder.strategy("a").read("file:a", None).await.unwrap_err();
            assert!(error.to_string().contains("as UTF-8"), "{error}");
        }
    }
}

#[tokio::test]
async fn kubernetes_secret_volume_is_served_across_updates() {
    let folder = Folder::new("kubernetes");
    let volume = folder.secrets();
    symlink("..data/password", volume.join("password")).unwrap();
    let files = folder.strategy("password");
    for (directory, value) in [("..2026_01_01_00_00_00.1", "one"), ("..2026_01_02_00_00_00.2", "two")] {
        fs::create_dir(volume.join(directory)).unwrap();
        fs::write(volume.join(directory).join("password"), value).unwrap();
        symlink(directory, volume.join("..data_tmp")).unwrap();
        fs::rename(volume.join("..data_tmp"), volume.join("..data")).unwrap();
        assert_eq!(text(&files, "file:password").await, value);
    }
}

#[tokio::test]
async fn symlinks_must_resolve_to_regular_file_inside_folder() {
    let folder = Folder::new("links");
    fs::write(folder.0.join("outside"), "canary").unwrap();
    // A sibling whose path has the folder's path as a string prefix.
    fs::write(folder.0.join("secrets-old"), "canary").unwrap();
    folder.write("inside", "value");
    for (name, target) in [
        ("link-in", "inside".into()),
        ("link-absolute", folder.secrets().join("inside")),
        ("link-out", folder.0.join("outside")),
        ("link-up", "../outside".into()),
        ("link-sibling", "../secrets-old".into()),
        ("parent", "..".into()),
        ("link-through", "parent/outside".into()),
        ("link-self", ".".into()),
        ("link-loop", "link-loop".into()),
    ] {
        symlink::<PathBuf, _>(target, folder.secrets().join(name)).unwrap();
    }
    fs::create_dir(folder.secrets().join("folder")).unwrap();
    let _socket = std::os::unix::net::UnixListener::bind(folder.secrets().join("socket")).unwrap();
    let created = std::process::Command::new("mkfifo").arg(folder.secrets().join("pipe")).status().unwrap();
    assert!(created.success());
    for name in ["link-in", "link-absolute"] {
        assert_eq!(text(&folder.strategy(name), &format!("file:{name}")).await, "value");
    }
    for name in "link-out link-up link-sibling link-through link-self link-loop folder socket pipe".split(' ') {
        let files = folder.strategy(name);
        assert_eq!(code(&files, &format!("file:{name}")).await, Code::PolicyDenied, "{name}");
    }
}

#[tokio::test]
async fn store_folder_can_be_symlink_but_must_exist() {
    let folder = Folder::new("folder");
    folder.write("a", "value");
    symlink(folder.secrets(), folder.0.join("linked")).unwrap();
    assert_eq!(text(&strategy(&folder.0.join("linked"), "a").unwrap(), "file:a").await, "value");
    let error = strategy(&folder.0.join("absent"), "a").unwrap().read("file:a", None).await.unwrap_err();
    assert_eq!((error.code(), error.code().status()), (Code::ProviderFailed, 502));
    assert!(!error.to_string().contains("absent"), "{error}");
}

#[tokio::test]
async fn named_stores_serve_their_own_files() {
    let folder = Folder::new("stores");
    fs::create_dir(folder.0.join("certs")).unwrap();
    fs::write(folder.0.join("certs/key"), "certificate").unwrap();
    folder.write("key", "primary");
    let files = folder.strategy("certs:key, FILE:primary:key, lost:key").with_store("certs", folder.0.join("certs"));
    assert_eq!(text(&files, "file:certs:key").await, "certificate");
    assert_eq!(text(&files, "file:key").await, "primary");
    assert_eq!(code(&files, "file:lost:key").await, Code::ProviderFailed);
}

#[tokio::test]
async fn oversized_file_invalid_utf8_version_and_delete_are_rejected() {
    let folder = Folder::new("limits");
    let files = folder.strategy("a");
    folder.write("a", "x".repeat(1024 * 1024));
    assert_eq!(text(&files, "file:a").await.len(), 1024 * 1024);
    folder.write("a", "x".repeat(1024 * 1024 + 1));
    assert_eq!(code(&files, "file:a").await, Code::ProviderFailed);
    folder.write("a", b"canary\xff");
    let error = files.read("file:a", None).await.unwrap_err();
    assert_eq!(error.code(), Code::ProviderFailed);
    assert!(!format!("{error} {error:?} {files:?}").contains("canary"));
    folder.write("a", "value");
    let error = files.read("file:a", Some("1")).await.unwrap_err();
    assert_eq!(error.code(), Code::Core(baokit_core::Code::VersionNotAllowed));
    let error = files.delete("file:a").await.unwrap_err();
    assert_eq!(error.code(), Code::OperationNotSupported);
}
