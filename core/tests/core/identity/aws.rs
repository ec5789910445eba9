//! The signed request of an AWS login. tests/logins compares it with botocore at run time.

use baokit_core::Code;
use baokit_core::identity::AwsCredentials;
use base64ct::{Base64, Encoding};
use serde_json::{Value, json};

use super::{Cloud, fields, from_variables};

const METHOD: (&str, &str) = ("OPENBAO_AUTH_METHOD", "aws");
const SESSION_TOKEN: &str = "canary/session+token==";

fn cloud(key: &str, token: Option<&str>) -> Cloud {
    let aws = Some(AwsCredentials::new("AKIDEXAMPLE".to_owned(), key.into(), token.map(Into::into)));
    Cloud { aws, ..Cloud::new(fields) }
}

fn decoded(body: &Value, name: &str) -> String {
    String::from_utf8(Base64::decode_vec(body[name].as_str().unwrap()).unwrap()).unwrap()
}

/// The signatures are those of botocore 1.45.8.
#[test]
fn signature_equals_botocores() {
    #[rustfmt::skip]
    let cases = [
        (None, "sts.amazonaws.com", None, None, "7ce577a73fe4f23d5abc4724457488e667d763bad4103ef7a642f0e524ed38c4"),
        (None, "sts.amazonaws.com", Some(SESSION_TOKEN), Some("bao.example"),
            "6f4a6396d5d9912e4da03b91be2925770a426ac97eb286660a93f2b065994922"),
        (Some("eu-west-1"), "sts.eu-west-1.amazonaws.com", Some(SESSION_TOKEN), None,
            "34e0e7d49f5e922ff22fecbf26e4a70888a7412262fd9cfced381851a9852354"),
        (Some("cn-north-1"), "sts.cn-north-1.amazonaws.com.cn", None, Some("bao.example"),
            "15fb205ccaa800ad7664cd20baea123fe645d13dbc029fabdf1d11365733aa68"),
    ];
    for (region, host, token, server_id, signature) in cases {
        let variables = [
            METHOD,
            ("AWS_REGION", "ap-south-1"),
            ("OPENBAO_AWS_REGION", region.unwrap_or_default()),
            ("OPENBAO_AWS_SERVER_ID", server_id.unwrap_or_default()),
        ];
        let (path, body) = cloud("canary/secret+key", token).log_in(from_variables(&variables)).unwrap();
        assert_eq!((path.as_str(), body.get("role")), ("/v1/auth/aws/login", None));
        assert_eq!(body["iam_http_request_method"], "POST");
        assert_eq!(decoded(&body, "iam_request_url"), format!("https://{host}/"));
        assert_eq!(decoded(&body, "iam_request_body"), "Action=GetCallerIdentity&Version=2011-06-15");

        let mut expected = json!({
            "Content-Type": ["application/x-www-form-urlencoded; charset=utf-8"],
            "Host": [host],
            "X-Amz-Date": ["20260101T000000Z"],
        });
        let mut names = "content-type;host;x-amz-date".to_owned();
        for (name, value) in [("X-Amz-Security-Token", token), ("X-Vault-AWS-IAM-Server-ID", server_id)] {
            if let Some(value) = value {
                expected[name] = json!([value]);
                names = format!("{names};{}", name.to_lowercase());
            }
        }
        let scope = format!("AKIDEXAMPLE/20260101/{}/sts/aws4_request", region.unwrap_or("us-east-1"));
        expected["Authorization"] =
            json!([format!("AWS4-HMAC-SHA256 Credential={scope}, SignedHeaders={names}, Signature={signature}")]);
        assert_eq!(serde_json::from_str::<Value>(&decoded(&body, "iam_request_headers")).unwrap(), expected);
    }
}

#[test]
fn role_mount_and_metadata_url_are_passed_on() {
    let cloud = cloud("canary", Some(""));
    let settings = from_variables(&[METHOD, ("OPENBAO_AUTH_ROLE", "app"), ("OPENBAO_AUTH_MOUNT", "auth/aws/eu")]);
    let (path, body) = cloud.log_in(settings.option("identity_url", "http://127.0.0.1:2")).unwrap();
    assert_eq!((path.as_str(), &body["role"]), ("/v1/auth/aws/eu/login", &json!("app")));
    assert!(!decoded(&body, "iam_request_headers").contains("Security-Token"));
    assert_eq!(*cloud.metadata_urls.borrow(), [Some("http://127.0.0.1:2".to_owned())]);
}

#[test]
fn missing_or_malformed_credentials_send_nothing() {
    for cloud in [Cloud::new(fields), cloud("", None), cloud("canary\n", None), cloud("canary", Some("canary\r\nA: b"))]
    {
        let error = cloud.log_in(from_variables(&[METHOD])).unwrap_err();
        assert_eq!((error.code(), error.subject()), (Code::AuthenticationFailed, Some("the AWS credentials")));
        assert_eq!(cloud.world.seen(), []);
    }
}
