//! `Transit` and `AsyncTransit`, which have the same methods, and `Plaintext`.

use std::sync::Arc;

use baokit::Result;
use pyo3::IntoPyObjectExt;
use pyo3::inspect::PyStaticExpr;
use pyo3::prelude::*;
use pyo3::types::{PyByteArray, PyBytes};

use crate::arguments::{
    AssociatedData, Bits, Ciphertext, Ciphertexts, Context, Contexts, HashAlgorithm, Hmac, Input, Inputs, PlainBytes,
    Plaintexts, Signature, SignatureAlgorithm, SignedInputs, Timeout, Uri,
};
use crate::process::ProcessClient;
use crate::results::{Blocking, Coroutine, IntoPython};
use crate::run::ObjectResult;
use crate::values::{bytes_equal, unpicklable};

/// The arguments of `Client.transit`.
pub struct Key {
    pub uri: Uri,
    pub context: Option<Context>,
    pub associated_data: Option<AssociatedData>,
    pub hash_algorithm: Option<HashAlgorithm>,
    pub signature_algorithm: Option<SignatureAlgorithm>,
}

impl Key {
    /// Checks the URI, and applies the options.
    pub fn on<'a>(&self, client: &'a baokit::Client) -> Result<baokit::Transit<'a>> {
        let mut transit = client.transit(&self.uri.0)?;
        if let Some(context) = &self.context {
            transit = transit.context(&context.0);
        }
        if let Some(data) = &self.associated_data {
            transit = transit.associated_data(&data.0);
        }
        if let Some(name) = &self.hash_algorithm {
            transit = transit.hash_algorithm(&name.0);
        }
        if let Some(name) = &self.signature_algorithm {
            transit = transit.signature_algorithm(&name.0);
        }
        Ok(transit)
    }

    fn for_batch<'a>(&self, client: &'a baokit::Client, contexts: Option<Contexts>) -> Result<baokit::Transit<'a>> {
        let transit = self.on(client)?;
        Ok(match contexts {
            Some(contexts) => transit.contexts(&contexts.0),
            None => transit,
        })
    }

    fn for_data_key<'a>(&self, client: &'a baokit::Client, bits: Option<Bits>) -> Result<baokit::Transit<'a>> {
        let transit = self.on(client)?;
        Ok(match bits {
            Some(bits) => transit.bits(bits.0.try_into().unwrap_or(u32::MAX)),
            None => transit,
        })
    }
}

/// Defines a transit key class. `$of` wraps the return types of its methods.
macro_rules! transit {
    ($transit:ident, $of:ident) => {
        /// A transit key. Ciphertexts and signatures are OpenBao's strings, such as vault:v1:…. Each batch method
        /// returns one item per input, in order: its result or its BaokitError. For a derived key, its contexts
        /// has one context per input.
        #[pyclass(module = "baokit", frozen, dict)]
        pub struct $transit(pub ProcessClient, pub Arc<Key>);

        impl $transit {
            fn run<T: IntoPython, F: Future<Output = Result<T>> + Send + 'static>(
                &self,
                py: Python<'_>,
                timeout: Option<Timeout>,
                call: impl FnOnce((baokit::Client, Arc<Key>)) -> F,
            ) -> PyResult<$of<T>> {
                $of::run_with(py, (self.0.with_timeout(py, timeout)?, self.1.clone()), self.0.causes.clone(), call)
            }
        }

        #[pymethods]
        impl $transit {
            /// Encrypts plaintext. If the policy has the create capability, a missing key is created.
            #[pyo3(signature = (plaintext, *, timeout = None))]
            fn encrypt(
                &self,
                py: Python<'_>,
                plaintext: PlainBytes,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<String>> {
                self.run(py, timeout, |(client, key)| async move { key.on(&client)?.encrypt(&plaintext.0).await })
            }

            /// Decrypts a ciphertext. Fails with REQUEST_REJECTED if it, the associated data or a derived key's context
            /// is wrong.
            #[pyo3(signature = (ciphertext, *, timeout = None))]
            fn decrypt(
                &self,
                py: Python<'_>,
                ciphertext: Ciphertext,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<baokit::Plaintext>> {
                self.run(py, timeout, |(client, key)| async move { key.on(&client)?.decrypt(&ciphertext.0).await })
            }

            /// Re-encrypts a ciphertext with the latest version of the key, without revealing the plaintext.
            #[pyo3(signature = (ciphertext, *, timeout = None))]
            fn rewrap(
                &self,
                py: Python<'_>,
                ciphertext: Ciphertext,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<String>> {
                self.run(py, timeout, |(client, key)| async move { key.on(&client)?.rewrap(&ciphertext.0).await })
            }

            /// Signs input.
            #[pyo3(signature = (input, *, timeout = None))]
            fn sign(&self, py: Python<'_>, input: Input, timeout: Option<Timeout>) -> PyResult<$of<String>> {
                self.run(py, timeout, |(client, key)| async move { key.on(&client)?.sign(&input.0).await })
            }

            /// Returns whether signature is valid for input. A malformed signature fails with REQUEST_REJECTED.
            #[pyo3(signature = (input, signature, *, timeout = None))]
            fn verify(
                &self,
                py: Python<'_>,
                input: Input,
                signature: Signature,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<bool>> {
                self.run(
                    py,
                    timeout,
                    |(client, key)| async move { key.on(&client)?.verify(&input.0, &signature.0).await },
                )
            }

            /// Computes the HMAC of input with the latest version of the key.
            #[pyo3(signature = (input, *, timeout = None))]
            fn hmac(&self, py: Python<'_>, input: Input, timeout: Option<Timeout>) -> PyResult<$of<String>> {
                self.run(py, timeout, |(client, key)| async move { key.on(&client)?.hmac(&input.0).await })
            }

            /// Returns whether hmac is valid for input. A malformed HMAC fails with REQUEST_REJECTED.
            #[pyo3(signature = (input, hmac, *, timeout = None))]
            fn verify_hmac(
                &self,
                py: Python<'_>,
                input: Input,
                hmac: Hmac,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<bool>> {
                self.run(
                    py,
                    timeout,
                    |(client, key)| async move { key.on(&client)?.verify_hmac(&input.0, &hmac.0).await },
                )
            }

            /// Generates a data key of 128, 256 (the default) or 512 bits. Store its ciphertext; decrypt returns the
            /// key again.
            #[pyo3(signature = (*, bits = None, timeout = None))]
            fn data_key(
                &self,
                py: Python<'_>,
                bits: Option<Bits>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<baokit::DataKey>> {
                self.run(py, timeout, |(client, key)| async move { key.for_data_key(&client, bits)?.data_key().await })
            }

            /// Generates a data key and returns only its ciphertext, for a process that must not see the key.
            #[pyo3(signature = (*, bits = None, timeout = None))]
            fn wrapped_data_key(
                &self,
                py: Python<'_>,
                bits: Option<Bits>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<String>> {
                self.run(py, timeout, |(client, key)| async move {
                    key.for_data_key(&client, bits)?.wrapped_data_key().await
                })
            }

            /// Encrypts several plaintexts.
            #[pyo3(signature = (plaintexts, *, contexts = None, timeout = None))]
            fn encrypt_batch(
                &self,
                py: Python<'_>,
                plaintexts: Plaintexts,
                contexts: Option<Contexts>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Vec<Result<String>>>> {
                self.run(py, timeout, |(client, key)| async move {
                    key.for_batch(&client, contexts)?.encrypt_batch(&plaintexts.0).await
                })
            }

            /// Decrypts several ciphertexts.
            #[pyo3(signature = (ciphertexts, *, contexts = None, timeout = None))]
            fn decrypt_batch(
                &self,
                py: Python<'_>,
                ciphertexts: Ciphertexts,
                contexts: Option<Contexts>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Vec<Result<baokit::Plaintext>>>> {
                self.run(py, timeout, |(client, key)| async move {
                    key.for_batch(&client, contexts)?.decrypt_batch(&ciphertexts.0).await
                })
            }

            /// Re-encrypts several ciphertexts with the latest version of the key.
            #[pyo3(signature = (ciphertexts, *, contexts = None, timeout = None))]
            fn rewrap_batch(
                &self,
                py: Python<'_>,
                ciphertexts: Ciphertexts,
                contexts: Option<Contexts>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Vec<Result<String>>>> {
                self.run(py, timeout, |(client, key)| async move {
                    key.for_batch(&client, contexts)?.rewrap_batch(&ciphertexts.0).await
                })
            }

            /// Signs several inputs.
            #[pyo3(signature = (inputs, *, contexts = None, timeout = None))]
            fn sign_batch(
                &self,
                py: Python<'_>,
                inputs: Inputs,
                contexts: Option<Contexts>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Vec<Result<String>>>> {
                self.run(py, timeout, |(client, key)| async move {
                    key.for_batch(&client, contexts)?.sign_batch(&inputs.0).await
                })
            }

            /// Verifies several (input, signature) tuples. An item that is an error is falsy, like `False`.
            #[pyo3(signature = (pairs, *, contexts = None, timeout = None))]
            fn verify_batch(
                &self,
                py: Python<'_>,
                pairs: SignedInputs,
                contexts: Option<Contexts>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Vec<Verified>>> {
                self.run(py, timeout, |(client, key)| async move {
                    let results = key.for_batch(&client, contexts)?.verify_batch(&pairs.0).await?;
                    Ok(results.into_iter().map(Verified).collect())
                })
            }

            /// Computes the HMACs of several inputs.
            #[pyo3(signature = (inputs, *, timeout = None))]
            fn hmac_batch(
                &self,
                py: Python<'_>,
                inputs: Inputs,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Vec<Result<String>>>> {
                self.run(py, timeout, |(client, key)| async move { key.on(&client)?.hmac_batch(&inputs.0).await })
            }

            /// Verifies several (input, HMAC) tuples. An item that is an error is falsy, like `False`.
            #[pyo3(signature = (pairs, *, timeout = None))]
            fn verify_hmac_batch(
                &self,
                py: Python<'_>,
                pairs: SignedInputs,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Vec<Verified>>> {
                self.run(py, timeout, |(client, key)| async move {
                    Ok(key.on(&client)?.verify_hmac_batch(&pairs.0).await?.into_iter().map(Verified).collect())
                })
            }

            fn __repr__(&self) -> String {
                format!("{}({})", stringify!($transit), self.1.uri.0)
            }

            fn __reduce_ex__(&self, _protocol: &Bound<'_, PyAny>) -> PyResult<()> {
                Err(unpicklable(stringify!($transit)))
            }
        }
    };
}

/// An item of `verify_batch` or `verify_hmac_batch`. Its error is falsy, so that `all(results)` fails closed.
pub struct Verified(Result<bool>);

impl IntoPython for Verified {
    const TYPE: PyStaticExpr = <Result<bool>>::TYPE;

    fn into_python(self, py: Python<'_>) -> ObjectResult {
        let is_error = self.0.is_err();
        let item = self.0.into_python(py)?;
        if is_error {
            item.setattr(py, "_truth", false)?;
        }
        Ok(item)
    }
}

transit!(Transit, Blocking);
transit!(AsyncTransit, Coroutine);

/// Decrypted bytes. Only expose() returns them; printing shows [redacted].
///
/// `if`, `==` and `!=` give the result for the bytes, which are compared in constant time.
#[pyclass(module = "baokit", frozen)]
pub struct Plaintext(pub baokit::Plaintext);

#[pymethods]
impl Plaintext {
    /// Returns the bytes.
    fn expose<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, self.0.expose())
    }

    fn __eq__(&self, other: &Bound<'_, PyAny>) -> PyResult<Py<PyAny>> {
        let py = other.py();
        let is_equal = if let Ok(plaintext) = other.cast::<Self>() {
            bytes_equal(self.0.expose(), plaintext.get().0.expose())
        } else if let Ok(bytes) = other.cast::<PyBytes>() {
            bytes_equal(self.0.expose(), bytes.as_bytes())
        } else if let Ok(bytes) = other.cast::<PyByteArray>() {
            bytes_equal(self.0.expose(), &bytes.to_vec())
        } else {
            return Ok(py.NotImplemented());
        };
        is_equal.into_py_any(py)
    }

    fn __bool__(&self) -> bool {
        !self.0.expose().is_empty()
    }

    fn __hash__(&self, py: Python<'_>) -> PyResult<isize> {
        self.expose(py).hash()
    }

    fn __repr__(&self) -> String {
        format!("{:?}", self.0)
    }

    fn __reduce_ex__(&self, _protocol: &Bound<'_, PyAny>) -> PyResult<()> {
        Err(unpicklable("Plaintext"))
    }
}
