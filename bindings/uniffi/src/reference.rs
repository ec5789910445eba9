//! Reads references for the Spring Boot starter's imports.

use std::sync::Arc;

use crate::client::Client;
use crate::error::Result;
use crate::secret::Secret;
use crate::timeout::Seconds;

/// Reads a URI. After `optional:`, returns nothing if the secret, version or key is missing, deleted or null.
#[uniffi::export]
pub async fn read_reference(
    client: Arc<Client>,
    text: String,
    timeout: Option<Seconds>,
) -> Result<Option<Arc<Secret>>> {
    let mut results = client.run(client.core(timeout).read_references(&[text])).await?;
    Ok(results.pop().transpose()?.flatten().map(|secret| Arc::new(Secret(secret))))
}
