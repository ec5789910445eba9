//! Transit batches, with one result per item.

use std::time::Duration;

use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::{
    ACTIONS_WITH_CONTEXT, Plaintext, ResultParser, Transit, ciphertext_item, input_item, invalid_value_error,
    plaintext_item,
};
use crate::call::engine::EngineAction::{self, Decrypt, Encrypt, Hmac, Rewrap, Sign, Verify, VerifyHmac};
use crate::call::object::Object;
use crate::call::{RequestSpec, ServerResponse};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::http::Response;
use crate::operation::engines::parse_fields;
use crate::operation::overlap::{Limits, Overlap};
use crate::operation::progress::Progress;
use crate::secret::{SecretValue, from_json, json_object};
use crate::timeouts::ATTEMPT_TIMEOUT;

/// The maximum number of items in a batch.
pub const MAX_BATCH: usize = 100_000;

/// The most items and bytes that one request carries. By default, OpenBao accepts up to 1000 JSON strings and 32 MiB.
const ITEMS_PER_REQUEST: usize = 100;
const BYTES_PER_REQUEST: usize = 4 * 1024 * 1024;

/// The requests in flight at a near server, and for large or slow items at any server.
const FEW_REQUESTS: usize = 4;

/// More than [`FEW_REQUESTS`] carry at most this many bytes together. On a narrow link, more could make all of them time
/// out.
const BYTES_IN_FLIGHT: usize = 1024 * 1024;

/// Each batch method returns one result per item, in order, so a bad item doesn't affect the others. A long batch is
/// split into several concurrent requests, which share one deadline. A Secrets API offers no batches.
impl<H: Host> Transit<'_, H> {
    /// Encrypts several plaintexts.
    pub async fn encrypt_batch(&self, plaintexts: &[impl AsRef<[u8]>]) -> Result<Vec<Result<String>>> {
        let items = plaintexts.iter().map(|plaintext| plaintext_item(plaintext.as_ref())).collect();
        self.run_batch(Encrypt, items, super::parse_ciphertext).await
    }

    /// Decrypts several ciphertexts.
    pub async fn decrypt_batch(&self, ciphertexts: &[impl AsRef<str>]) -> Result<Vec<Result<Plaintext>>> {
        let items = ciphertexts.iter().map(|ciphertext| ciphertext_item(ciphertext.as_ref())).collect();
        self.run_batch(Decrypt, items, super::parse_plaintext).await
    }

    /// Re-encrypts several ciphertexts with the latest version of the key.
    pub async fn rewrap_batch(&self, ciphertexts: &[impl AsRef<str>]) -> Result<Vec<Result<String>>> {
        let items = ciphertexts.iter().map(|ciphertext| ciphertext_item(ciphertext.as_ref())).collect();
        self.run_batch(Rewrap, items, super::parse_ciphertext).await
    }

    /// Signs several inputs.
    pub async fn sign_batch(&self, inputs: &[impl AsRef<[u8]>]) -> Result<Vec<Result<String>>> {
        let items = inputs.iter().map(|input| input_item(input.as_ref(), None)).collect();
        self.run_batch(Sign, items, super::parse_signature).await
    }

    /// Verifies several pairs of input and signature.
    pub async fn verify_batch(&self, pairs: &[(impl AsRef<[u8]>, impl AsRef<str>)]) -> Result<Vec<Result<bool>>> {
        self.run_batch(Verify, verification_items("signature", pairs), super::parse_validity).await
    }

    /// Computes the HMACs of several inputs.
    pub async fn hmac_batch(&self, inputs: &[impl AsRef<[u8]>]) -> Result<Vec<Result<String>>> {
        let items = inputs.iter().map(|input| input_item(input.as_ref(), None)).collect();
        self.run_batch(Hmac, items, super::parse_hmac).await
    }

    /// Verifies several pairs of input and HMAC.
    pub async fn verify_hmac_batch(&self, pairs: &[(impl AsRef<[u8]>, impl AsRef<str>)]) -> Result<Vec<Result<bool>>> {
        // OpenBao omits `valid` if it is false.
        self.run_batch(VerifyHmac, verification_items("hmac", pairs), |fields| Some(fields.get("valid") == Some(true)))
            .await
    }

    async fn run_batch<T>(
        &self,
        action: EngineAction,
        mut items: Vec<SecretValue>,
        parser: ResultParser<T>,
    ) -> Result<Vec<Result<T>>> {
        self.check_options(action)?;
        if items.len() > MAX_BATCH {
            let reason = format!("it has {} items; split it into batches of at most {MAX_BATCH}", items.len());
            return Err(invalid_value_error("the batch", reason));
        }
        self.add_contexts(action, &mut items)?;
        items.iter_mut().for_each(|item| self.add_options(action, item, |option| option.is_per_item));
        let name = action.operation_name();
        let uri = self.uri.to_string();
        self.client.span(name, &uri).run(self.send_batch(action, &items, parser)).await
    }

    /// Sends the items in as few requests as their size allows, several at a time.
    async fn send_batch<T>(
        &self,
        action: EngineAction,
        items: &[SecretValue],
        parser: ResultParser<T>,
    ) -> Result<Vec<Result<T>>> {
        let operation = self.client.begin_without_slot();
        let chunks = split_into_chunks(items);
        let largest = chunks.iter().map(|chunk| chunk.iter().map(item_bytes).sum()).fold(1, usize::max);
        let mut requests =
            Overlap::new(chunks.into_iter().map(|chunk| self.send_chunk(operation.deadline(), action, chunk)));
        let began = operation.now();
        let mut progress = Progress::new(&operation);
        let mut done = 0;
        // The first request runs alone, so that a denial or a request for approval happens only once.
        let mut limits = Limits { any: 1, near: FEW_REQUESTS };
        while let Some(responses) = requests.next(|| self.client.width(limits)).await {
            if done == 0 {
                limits.any = max_requests(largest, operation.now().saturating_sub(began));
            }
            match responses {
                Ok(responses) => done += responses.len(),
                Err(error) => {
                    return Err(progress.explain(error.clone(), &format!("{done} of {} items were done", items.len())));
                }
            }
            progress.advance();
        }
        let mut results = Vec::with_capacity(items.len());
        for responses in requests.into_results() {
            for response in responses? {
                results.push(response.and_then(|response| self.item_result(results.len(), response, parser)));
            }
        }
        Ok(results)
    }

    /// Sends items that fit into one request, in a slot of their own, and returns the response to each.
    async fn send_chunk(
        &self,
        deadline: Duration,
        action: EngineAction,
        items: &[SecretValue],
    ) -> Result<Vec<Result<SecretValue>>> {
        let operation = self.client.begin_with_deadline(deadline);
        let mut responses = Vec::with_capacity(items.len());
        let mut limit = ITEMS_PER_REQUEST;
        while let Some(rest) = items.get(responses.len()..).filter(|rest| !rest.is_empty()) {
            let part = next_chunk(rest, limit);
            let call = action.call(&self.uri, &self.batch_body(action, part), parse_batch_response)?;
            match operation.send_engine_call(action, call).await {
                // One damaged RSA ciphertext fails a whole `rewrap` request, so bisect the request to isolate that
                // item.
                Err(error) if action == Rewrap && is_single_item_failure(&error) => match part.len() {
                    1 => responses.push(Err(error)),
                    length => limit = length / 2,
                },
                document => {
                    let parsed =
                        parse_fields(&self.uri, document?, |document| split_batch_response(document, part.len()))?;
                    responses.extend(parsed.into_iter().map(Ok));
                    limit = (limit * 2).min(ITEMS_PER_REQUEST);
                }
            }
        }
        Ok(responses)
    }

    fn add_contexts(&self, action: EngineAction, items: &mut [SecretValue]) -> Result<()> {
        let Some(contexts) = &self.contexts else { return Ok(()) };
        if !ACTIONS_WITH_CONTEXT.contains(&action) {
            return Err(invalid_value_error("contexts", "it doesn't apply to an HMAC: remove it"));
        }
        if self.options.iter().any(|option| option.name == "context") {
            return Err(invalid_value_error("contexts", "it can't be combined with context: remove one"));
        }
        if contexts.len() != items.len() {
            return Err(invalid_value_error(
                "contexts",
                format!("it has {} entries for {} items", contexts.len(), items.len()),
            ));
        }
        for (item, context) in items.iter_mut().zip(contexts).filter(|(_, context)| !context.is_empty()) {
            item.expose_mut().as_object_mut().map(|item| item.insert("context".to_owned(), context.as_str().into()));
        }
        Ok(())
    }

    fn batch_body(&self, action: EngineAction, items: &[SecretValue]) -> SecretValue {
        let mut fields = vec![("batch_input", items.iter().map(|item| item.expose().clone()).collect())];
        if matches!(action, Encrypt | Decrypt) {
            // Request status 200 even if some items fail. By default, one bad item turns the whole response into an
            // error.
            fields.push(("partial_failure_response_code", Value::from(200)));
        }
        let mut body = json_object(fields).into();
        self.add_options(action, &mut body, |option| !option.is_per_item);
        body
    }

    fn item_result<T>(&self, index: usize, response: SecretValue, parser: ResultParser<T>) -> Result<T> {
        match response.expose().get("error").and_then(Value::as_str).filter(|message| !message.is_empty()) {
            // The server's message may quote the item, which can be secret. So it stays out of the error's text, and is
            // only available from `server_messages`.
            Some(message) => {
                // If the key is held in an external system, the failure may be that system's and not the item's.
                let code = if message.contains("external key") { Code::ServerError } else { Code::RequestRejected };
                let error = Error::new(code).about(self.uri.to_string());
                let body = Zeroizing::new(json!({"errors": [message]}).to_string().into_bytes());
                Err(error.because(format!("item {index} was rejected")).with_response(Response::new(400, body)))
            }
            None => parse_fields(&self.uri, response, parser),
        }
    }
}

fn verification_items(field: &'static str, pairs: &[(impl AsRef<[u8]>, impl AsRef<str>)]) -> Vec<SecretValue> {
    pairs.iter().map(|(input, proof)| input_item(input.as_ref(), Some((field, proof.as_ref())))).collect()
}

/// Returns the most requests in flight, if the largest has `bytes` and the first has taken `time`.
fn max_requests(bytes: usize, time: Duration) -> usize {
    // That time may be the server's work, as with RSA, or the download. All requests must finish within their time limit
    // even if they then take turns.
    let within_limit = ATTEMPT_TIMEOUT.as_millis() / time.as_millis().max(1);
    (BYTES_IN_FLIGHT / bytes).min(within_limit.try_into().unwrap_or(usize::MAX)).max(FEW_REQUESTS)
}

/// Splits items into those of each request.
fn split_into_chunks(mut items: &[SecretValue]) -> Vec<&[SecretValue]> {
    let mut chunks = Vec::new();
    while !items.is_empty() {
        let chunk = next_chunk(items, ITEMS_PER_REQUEST);
        items = items.get(chunk.len()..).unwrap_or_default();
        chunks.push(chunk);
    }
    chunks
}

fn item_bytes(item: &SecretValue) -> usize {
    let fields = item.expose().as_object().into_iter().flatten();
    fields.filter_map(|(_, value)| value.as_str()).map(str::len).sum()
}

/// Returns the first items that fit into one request: at least one, and at most `limit`. Either all of them have a
/// context or none has, because OpenBao rejects a mix.
fn next_chunk(items: &[SecretValue], limit: usize) -> &[SecretValue] {
    let has_context = |item: &SecretValue| item.expose().get("context").is_some();
    let mut bytes = 0;
    let first = items.first().map(has_context);
    let fits = |item: &&SecretValue| {
        bytes += item_bytes(item);
        bytes <= BYTES_PER_REQUEST && Some(has_context(item)) == first
    };
    items.get(..items.iter().take(limit).take_while(fits).count().max(1)).unwrap_or_default()
}

/// Parses a batch response. If all items fail, the status is 400 or 500, but the body still has their results.
fn parse_batch_response(spec: &RequestSpec, response: ServerResponse) -> Result<SecretValue> {
    let rejection = (!response.is_success()).then(|| from_json(response.response.body()).ok()).flatten();
    match rejection.filter(|document| document.expose().pointer("/data/batch_results").is_some()) {
        Some(document) => Ok(document),
        None => ServerResponse::whole_body(spec, response),
    }
}

/// Splits a batch response into one response per item. Returns `None` unless there are exactly `count`.
fn split_batch_response(mut document: Object, count: usize) -> Option<Vec<SecretValue>> {
    let mut responses = document.object("data")?.take("batch_results");
    let responses = responses.expose_mut().as_array_mut().filter(|all| all.len() == count)?;
    Some(responses.drain(..).map(SecretValue::from).collect())
}

/// Returns `true` if one item caused the rejection of a whole request.
fn is_single_item_failure(error: &Error) -> bool {
    error.code() == Code::RequestRejected && error.status() == Some(500)
}
