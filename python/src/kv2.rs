//! `Kv2` and `AsyncKv2`, which have the same methods.

use baokit::{Change, Code, Error, Kv2Config, Metadata, MetadataChange, Secret, Written};
use pyo3::exceptions::PyOverflowError;
use pyo3::prelude::*;
use pyo3::types::PyDict;

use crate::arguments::{
    Cas, Changes, Config, Data, Depth, Folder, MinVersion, Path, Strong, Timeout, Version, Versions, custom_metadata,
    flag, unsigned,
};
use crate::durations::seconds;
use crate::errors::{raise, with_code};
use crate::process::ProcessClient;
use crate::results::{Blocking, Coroutine, Entries, Names, names};
use crate::settings::Keywords;
use crate::values::unpicklable;

fn max_versions(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<u32> {
    u32::try_from(unsigned(label, value, code)?).map_err(|_| {
        with_code::<PyOverflowError>(value.py(), format!("{label} is out of range: it must be below 2**32"), code)
    })
}

/// Builds a metadata change from keyword arguments.
fn change(py: Python<'_>, keywords: Option<Bound<'_, PyDict>>) -> PyResult<MetadataChange> {
    let keywords = Keywords::new(py, keywords);
    let mut change = MetadataChange::new();
    if let Some(versions) = keywords.take("max_versions", max_versions)? {
        change = change.max_versions(versions);
    }
    if let Some(required) = keywords.take("cas_required", flag)? {
        change = change.cas_required(required);
    }
    if let Some(required) = keywords.take("metadata_cas_required", flag)? {
        change = change.metadata_cas_required(required);
    }
    if let Some(time) = keywords.take("delete_version_after", seconds)? {
        change = change.delete_version_after(time);
    }
    if let Some(custom) = keywords.take("custom_metadata", custom_metadata)? {
        change = custom.into_iter().fold(change.empty_custom(), |change, (key, value)| match value {
            Some(value) => change.custom(key, value),
            None => change.remove_custom(key),
        });
    }
    if keywords.take("allow_unguarded", flag)? == Some(true) {
        change = change.allow_unguarded();
    }
    keywords.require_end()?;
    Ok(change)
}

/// Defines a KVv2 engine class. `$of` wraps the return types of its methods.
macro_rules! kv2 {
    ($kv2:ident, $of:ident) => {
        /// The KVv2 engine at one mount.
        #[pyclass(module = "baokit", frozen, dict)]
        pub struct $kv2(ProcessClient, String);

        #[pymethods]
        impl $kv2 {
            /// Reads the given version of a secret, by default the latest. With min_version, the result is at least
            /// that version. With strong, the leader proves that it is current.
            #[pyo3(signature = (path, version = None, *, min_version = None, strong = None, timeout = None))]
            fn read(
                &self,
                py: Python<'_>,
                path: Path,
                version: Option<Version>,
                min_version: Option<MinVersion>,
                strong: Option<Strong>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Secret>> {
                let mut read = self.at(py, timeout)?.read(path.0).min_version(min_version.map_or(0, |it| it.0));
                if let Some(version) = version {
                    read = read.version(version.0);
                }
                if strong.is_some_and(|it| it.0) {
                    read = read.strong();
                }
                $of::run(py, read, |call| call.into_future())
            }

            /// Writes a whole secret. If cas is given, it must match the current version (0 for a new secret).
            #[pyo3(signature = (path, data, cas = None, *, timeout = None))]
            fn write(
                &self,
                py: Python<'_>,
                path: Path,
                data: Data,
                cas: Option<Cas>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Written>> {
                let mut write = self.at(py, timeout)?.write(path.0, data.0);
                if let Some(cas) = cas {
                    write = write.cas(cas.0);
                }
                $of::run(py, write, |call| call.into_future())
            }

            /// Merges changes into the latest version (RFC 7396): None removes a key, and nested dicts are merged. If
            /// cas is given, it must match the current version.
            #[pyo3(signature = (path, changes, cas = None, *, timeout = None))]
            fn patch(
                &self,
                py: Python<'_>,
                path: Path,
                changes: Changes,
                cas: Option<Cas>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Change>> {
                let mut patch = self.at(py, timeout)?.patch(path.0, changes.0);
                if let Some(cas) = cas {
                    patch = patch.cas(cas.0);
                }
                $of::run(py, patch, |call| call.into_future())
            }

            /// Soft-deletes the given versions, by default the latest. An empty list fails with INVALID_VERSION.
            #[pyo3(signature = (path, versions = None, *, timeout = None))]
            fn delete(
                &self,
                py: Python<'_>,
                path: Path,
                versions: Option<Versions>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<()>> {
                if matches!(&versions, Some(Versions(versions)) if versions.is_empty()) {
                    // A computed list that happens to be empty must not delete the newest version.
                    return Err(raise(py, Error::new(Code::InvalidVersion).about("versions").because("name at least one")));
                }
                $of::run(py, self.at(py, timeout)?, |kv2| async move {
                    match versions {
                        Some(versions) => kv2.delete_versions(&path.0, &versions.0).await,
                        None => kv2.delete_newest(&path.0).await,
                    }
                })
            }

            /// Restores soft-deleted versions.
            #[pyo3(signature = (path, versions, *, timeout = None))]
            fn undelete(&self, py: Python<'_>, path: Path, versions: Versions, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                $of::run(py, self.at(py, timeout)?, |kv2| async move { kv2.undelete(&path.0, &versions.0).await })
            }

            /// Permanently destroys the data of the given versions.
            #[pyo3(signature = (path, versions, *, timeout = None))]
            fn destroy(&self, py: Python<'_>, path: Path, versions: Versions, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                $of::run(py, self.at(py, timeout)?, |kv2| async move { kv2.destroy(&path.0, &versions.0).await })
            }

            /// Permanently deletes a secret with all its versions and metadata.
            #[pyo3(signature = (path, *, timeout = None))]
            fn destroy_secret(&self, py: Python<'_>, path: Path, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                $of::run(py, self.at(py, timeout)?, |kv2| async move { kv2.destroy_secret(&path.0).await })
            }

            /// Lists the names in a folder, or at the top of the mount.
            #[pyo3(signature = (folder = None, *, timeout = None))]
            fn list(&self, py: Python<'_>, folder: Option<Folder>, timeout: Option<Timeout>) -> PyResult<$of<Names>> {
                let folder = folder.map_or_else(String::new, |it| it.0);
                $of::run(py, self.at(py, timeout)?, |kv2| async move { names(kv2.list(&folder)?).await })
            }

            /// Lists a folder, or the top of the mount, with the metadata of each secret.
            #[pyo3(signature = (folder = None, *, timeout = None))]
            fn list_detailed(&self, py: Python<'_>, folder: Option<Folder>, timeout: Option<Timeout>) -> PyResult<$of<Entries>> {
                let folder = folder.map_or_else(String::new, |it| it.0);
                $of::run(py, self.at(py, timeout)?, |kv2| async move {
                    names(kv2.list_detailed(&folder)?).await
                })
            }

            /// Recursively lists the paths of all secrets under a folder, or in the whole mount.
            #[pyo3(signature = (folder = None, *, timeout = None))]
            fn scan(&self, py: Python<'_>, folder: Option<Folder>, timeout: Option<Timeout>) -> PyResult<$of<Names>> {
                let folder = folder.map_or_else(String::new, |it| it.0);
                $of::run(py, self.at(py, timeout)?, |kv2| async move {
                    kv2.scan(&folder).await.map(Names::from)
                })
            }

            /// Reads a secret's keys without their values: each maps to None, or to a nested dict up to depth levels.
            #[pyo3(signature = (path, *, version = None, depth = None, timeout = None))]
            fn subkeys(
                &self,
                py: Python<'_>,
                path: Path,
                version: Option<Version>,
                depth: Option<Depth>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Secret>> {
                let mut subkeys = self.at(py, timeout)?.subkeys(path.0).depth(depth.map_or(0, |it| it.0));
                if let Some(version) = version {
                    subkeys = subkeys.version(version.0);
                }
                $of::run(py, subkeys, |call| call.into_future())
            }

            /// Lists the versions of a secret, oldest first, without their data.
            #[pyo3(signature = (path, *, timeout = None))]
            fn versions(&self, py: Python<'_>, path: Path, timeout: Option<Timeout>) -> PyResult<$of<baokit::Versions>> {
                $of::run(py, self.at(py, timeout)?, |kv2| async move { kv2.versions(&path.0).await })
            }

            /// Returns the versions, settings and custom_metadata of a secret, without its data.
            #[pyo3(signature = (path, *, timeout = None))]
            fn metadata(&self, py: Python<'_>, path: Path, timeout: Option<Timeout>) -> PyResult<$of<Metadata>> {
                $of::run(py, self.at(py, timeout)?, |kv2| async move { kv2.metadata(&path.0).await })
            }

            /// Writes the metadata of a secret: max_versions, cas_required, metadata_cas_required, delete_version_after
            /// (in seconds) and custom_metadata, which is replaced except for the entries that start with baokit_.
            /// Omitted fields are unchanged. If cas is given, it must match the metadata's own version. allow_unguarded
            /// permits the write on servers that don't support this check.
            #[pyo3(signature = (path, *, cas = None, timeout = None, **change: "Unpack[MetadataChange]"))]
            fn write_metadata(
                &self,
                py: Python<'_>,
                path: Path,
                cas: Option<Cas>,
                timeout: Option<Timeout>,
                change: Option<Bound<'_, PyDict>>,
            ) -> PyResult<$of<()>> {
                let mut write = self.at(py, timeout)?.write_metadata(path.0, self::change(py, change)?);
                if let Some(cas) = cas {
                    write = write.cas(cas.0);
                }
                $of::run(py, write, |call| call.into_future())
            }

            /// Like write_metadata, but merges custom_metadata: other keys are kept, and None removes a key.
            #[pyo3(signature = (path, *, cas = None, timeout = None, **change: "Unpack[MetadataChange]"))]
            fn patch_metadata(
                &self,
                py: Python<'_>,
                path: Path,
                cas: Option<Cas>,
                timeout: Option<Timeout>,
                change: Option<Bound<'_, PyDict>>,
            ) -> PyResult<$of<()>> {
                let mut patch = self.at(py, timeout)?.patch_metadata(path.0, self::change(py, change)?);
                if let Some(cas) = cas {
                    patch = patch.cas(cas.0);
                }
                $of::run(py, patch, |call| call.into_future())
            }

            /// Returns the settings of the mount.
            #[pyo3(signature = (*, timeout = None))]
            fn config(&self, py: Python<'_>, timeout: Option<Timeout>) -> PyResult<$of<Kv2Config>> {
                $of::run(py, self.at(py, timeout)?, |kv2| async move { kv2.config().await })
            }

            /// Replaces all settings of the mount: kv2.write_config(kv2.config()._replace(max_versions=5)).
            #[pyo3(signature = (config, *, timeout = None))]
            fn write_config(&self, py: Python<'_>, config: Config, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                $of::run(py, self.at(py, timeout)?, |kv2| async move { kv2.write_config(&config.0).await })
            }

            fn __repr__(&self) -> String {
                format!("{}({:?})", stringify!($kv2), self.1)
            }

            fn __reduce_ex__(&self, _protocol: &Bound<'_, PyAny>) -> PyResult<()> {
                Err(unpicklable(stringify!($kv2)))
            }
        }

        impl $kv2 {
            pub fn new(client: ProcessClient, mount: String) -> Self {
                Self(client, mount)
            }

            fn at(&self, py: Python<'_>, timeout: Option<Timeout>) -> PyResult<baokit::Kv2> {
                Ok(self.0.with_timeout(py, timeout)?.kv2(self.1.as_str()))
            }
        }
    };
}

kv2!(Kv2, Blocking);
kv2!(AsyncKv2, Coroutine);
