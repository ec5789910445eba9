//! Gets the credentials of a container's role, on ECS or EKS or from a local tool that imitates them.
//!
//! reqsign's provider isn't used, because it rejects the null `Token` with which such tools serve permanent keys.

use std::net::IpAddr;

use baokit_core::http::Failure;
use bytes::Bytes;
use http::header::{AUTHORIZATION, HeaderValue};
use reqwest::Url;
use secrecy::SecretString;
use serde::Deserialize;
use zeroize::Zeroizing;

use super::config::Config;
use super::io::{read_file, send};
use super::{Keys, permanent};

/// The hosts beside loopback addresses to which botocore sends the authorization token without TLS.
const PLAIN_HTTP_HOSTS: [&str; 4] = ["169.254.170.2", "169.254.170.23", "[fd00:ec2::23]", "localhost"];

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Response {
    access_key_id: String,
    secret_access_key: SecretString,
    token: Option<SecretString>,
}

pub(super) async fn keys(config: &Config, url: &str) -> Result<Keys, Failure> {
    let mut request = http::Request::get(check_url(url)?.as_str());
    if let Some(token) = authorization(config).await? {
        let invalid = |_| permanent("its authorization token has invalid characters");
        let mut value = HeaderValue::from_str(token.trim()).map_err(invalid)?;
        value.set_sensitive(true);
        request = request.header(AUTHORIZATION, value);
    }
    let body = send(request.body(Bytes::new()).map_err(|_| permanent("the URL is invalid"))?).await?;
    // serde_json would copy a string into its error, which isn't wiped.
    let is_object = body.trim_ascii_start().starts_with(b"{");
    let Some(Ok(Response { access_key_id, secret_access_key, token })) =
        is_object.then(|| serde_json::from_slice(&body))
    else {
        return Err(permanent("the response has no valid credentials"));
    };
    Ok(Keys { id: access_key_id, secret: secret_access_key, token })
}

async fn authorization(config: &Config) -> Result<Option<Zeroizing<String>>, Failure> {
    const FILE: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";
    match config.variable(FILE) {
        Some(path) => read_file(FILE, path).await.map(Some),
        None => Ok(config.variable("AWS_CONTAINER_AUTHORIZATION_TOKEN").map(|token| token.to_owned().into())),
    }
}

fn check_url(url: &str) -> Result<Url, Failure> {
    let url = Url::parse(url).map_err(|_| permanent("the URL is invalid"))?;
    let host = url.host_str().unwrap_or_default();
    let is_loopback = host.trim_matches(['[', ']']).parse().is_ok_and(|address: IpAddr| address.is_loopback());
    if url.scheme() == "https" || is_loopback || PLAIN_HTTP_HOSTS.contains(&host) {
        return Ok(url);
    }
    Err(permanent("use https; plain HTTP is allowed only for a loopback address and the endpoints of ECS and EKS"))
}

#[cfg(test)]
mod tests {
    use super::check_url;

    #[test]
    fn plain_http_is_allowed_where_botocore_allows_it() {
        for host in ["127.0.0.2:8080", "[::1]", "localhost:9911", "169.254.170.2", "169.254.170.23", "[fd00:ec2::23]"] {
            assert!(check_url(&format!("http://{host}/v1")).is_ok(), "{host}");
        }
        for host in ["169.254.169.254", "metadata.google.internal", "app.localhost", "localhost@example.com"] {
            assert!(check_url(&format!("http://{host}/v1")).is_err(), "{host}");
            assert!(check_url(&format!("https://{host}/v1")).is_ok(), "{host}");
        }
    }
}
