//! Core's operations as boxed futures, behind functions that aren't generic.
//!
//! Core's futures are generic over the host and deeply nested. An application that awaited them directly would compile
//! them again. To prove that its task is `Send`, the compiler would also descend into them, and fail at a depth of 128
//! (E0275). Methods that run a caller's code aren't here, because that code needn't be `Send`.

use std::pin::Pin;

use baokit_core::{
    Certificate, CertificateRequest, Change, Copied, DataKey, Entry, Kv2Config, Leased, Metadata, Pages, Plaintext,
    ReadOptions, Result, Rotated, Rotation, RotationStatus, Scan, Search, Secret, SecretValue, Version, Versions,
    Watch, Watched, WriteOptions,
};

use crate::client::Transit;
use crate::host::NativeHost;

pub(crate) type Core = baokit_core::Client<NativeHost>;

pub(crate) type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Defines, for each listed method of `$receiver`, a function of the same name that calls it and boxes its future.
macro_rules! boxed {
    ($receiver:ty { $( $(#[$attribute:meta])* fn $name:ident($($argument:ident: $type:ty),*) -> $output:ty; )+ }) => {$(
        $(#[$attribute])*
        // Inlining would instantiate the future in the application's crate.
        #[inline(never)]
        pub(crate) fn $name<'a>(receiver: &'a $receiver, $($argument: $type),*) -> BoxFuture<'a, $output> {
            Box::pin(receiver.$name($($argument),*))
        }
    )+};
}

boxed!(Core {
    fn read_with(uri: &'a str, options: ReadOptions) -> Result<Secret>;
    fn read_many(uris: &'a [&'a str]) -> Result<Vec<Result<Secret>>>;
    fn write_with(uri: &'a str, value: SecretValue, options: WriteOptions) -> Result<Change>;
    fn patch_with(uri: &'a str, changes: SecretValue, options: WriteOptions) -> Result<Change>;
    fn rotate(uri: &'a str, value: SecretValue) -> Result<Change>;
    fn rotate_or_create(uri: &'a str, value: SecretValue) -> Result<Change>;
    fn rotate_with(uri: &'a str, rotation: &'a Rotation) -> Result<Rotated>;
    fn rotation_status(prefix: &'a str) -> Result<Vec<RotationStatus>>;
    fn delete(uri: &'a str) -> Result<()>;
    fn undelete(uri: &'a str, versions: &'a [u64]) -> Result<()>;
    fn destroy(uri: &'a str, versions: &'a [u64]) -> Result<()>;
    fn versions(uri: &'a str) -> Result<Versions>;
    fn metadata(uri: &'a str) -> Result<Metadata>;
    fn copy(from: &'a str, to: &'a str, overwrite: bool) -> Result<Copied>;
    fn move_to(from: &'a str, to: &'a str, overwrite: bool) -> Result<Copied>;
    fn search(prefix: &'a str, text: &'a str) -> Result<Search>;
    fn lease(uri: &'a str) -> Result<Leased>;
    fn issue(uri: &'a str, request: &'a CertificateRequest) -> Result<Certificate>;

    fn next_version(watch: &'a mut Watch) -> Result<Version>;
    fn next_change(watch: &'a mut Watch) -> Result<Watched>;

    fn request(method: &'a str, path: &'a str, body: Option<&'a SecretValue>) -> Result<SecretValue>;
    fn revoke_self() -> Result<()>;
    fn log_out() -> Result<()>;

    fn kv2_delete_versions(mount: &'a str, path: &'a str, versions: &'a [u64]) -> Result<()>;
    fn kv2_delete_newest(mount: &'a str, path: &'a str) -> Result<()>;
    fn kv2_undelete(mount: &'a str, path: &'a str, versions: &'a [u64]) -> Result<()>;
    fn kv2_destroy(mount: &'a str, path: &'a str, versions: &'a [u64]) -> Result<()>;
    fn kv2_destroy_secret(mount: &'a str, path: &'a str) -> Result<()>;
    fn kv2_versions(mount: &'a str, path: &'a str) -> Result<Versions>;
    fn kv2_metadata(mount: &'a str, path: &'a str) -> Result<Metadata>;
    fn kv2_scan(mount: &'a str, folder: &'a str) -> Result<Scan>;
    fn kv2_config(mount: &'a str) -> Result<Kv2Config>;
    fn kv2_write_config(mount: &'a str, config: &'a Kv2Config) -> Result<()>;
});

boxed!(Transit<'a> {
    fn encrypt(plaintext: &'a [u8]) -> Result<String>;
    fn decrypt(ciphertext: &'a str) -> Result<Plaintext>;
    fn rewrap(ciphertext: &'a str) -> Result<String>;
    fn sign(input: &'a [u8]) -> Result<String>;
    fn verify(input: &'a [u8], signature: &'a str) -> Result<bool>;
    fn hmac(input: &'a [u8]) -> Result<String>;
    fn verify_hmac(input: &'a [u8], hmac: &'a str) -> Result<bool>;
    fn data_key() -> Result<DataKey>;
});

/// A function that fetches the next page of a list.
pub(crate) type NextPage<T> = for<'a> fn(&'a Core, &'a mut Pages<T>) -> BoxFuture<'a, Result<Option<Vec<T>>>>;

#[inline(never)]
pub(crate) fn next_names<'a>(core: &'a Core, pages: &'a mut Pages) -> BoxFuture<'a, Result<Option<Vec<String>>>> {
    Box::pin(pages.next(core))
}

#[inline(never)]
pub(crate) fn next_entries<'a>(
    core: &'a Core,
    pages: &'a mut Pages<Entry>,
) -> BoxFuture<'a, Result<Option<Vec<Entry>>>> {
    Box::pin(pages.next(core))
}

/// The operations of credentials that a background task keeps valid.
#[cfg(not(target_family = "wasm"))]
pub(crate) mod kept {
    use std::sync::Arc;

    use baokit_core::{CertificateRequest, Kept, KeptValue, Result};

    use super::{BoxFuture, Core, NativeHost};

    boxed!(Core {
        fn keep(uri: &'a str) -> Result<Kept<NativeHost>>;
        fn keep_certificate(uri: &'a str, request: &'a CertificateRequest) -> Result<Kept<NativeHost>>;
    });

    boxed!(Kept<NativeHost> {
        fn refresh() -> Result<Arc<KeptValue>>;
        fn next_change(seen: u64) -> Result<Arc<KeptValue>>;
        fn close() -> ();
    });
}
