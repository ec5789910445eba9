//! Verifies the signatures of tokens and DPoP proofs with WebCrypto.

use baokit_service::bearer::Signatures;
use baokit_service::shared::BoxFuture;
use baokit_wasm_host::call;

use crate::Platform;

/// A signature verifier backed by the platform's WebCrypto.
pub struct WebCrypto(pub Platform);

impl Signatures for WebCrypto {
    fn verifies<'a>(
        &'a self,
        key: &'a str,
        algorithm: &'static str,
        message: &'a [u8],
        signature: &'a [u8],
    ) -> BoxFuture<'a, bool> {
        let verifier = self.0.verifier(key, algorithm, message, signature);
        Box::pin(async move { call(&verifier).await.is_ok_and(|is_valid| is_valid.as_bool() == Some(true)) })
    }
}
