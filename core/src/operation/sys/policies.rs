//! ACL policies.

use serde_json::json;

use super::Sys;
use crate::call::{Call, RetrySafety, ServerResponse};
use crate::error::Result;
use crate::host::Host;
use crate::uri::path::ApiPath;

impl<H: Host> Sys<'_, H> {
    /// Lists the names of the ACL policies.
    ///
    /// Endpoint: `LIST sys/policies/acl`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # let policy = r#"path "secret/data/app/*" { capabilities = ["read"] }"#;
    /// # client.sys().put_policy("app", policy).await?;
    /// assert!(client.sys().policies().await?.contains(&"app".to_owned()));
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied).
    pub async fn policies(self) -> Result<Vec<String>> {
        self.run_traced("sys.policies", Call::list("sys/policies/acl", ServerResponse::names)?).await
    }

    /// Reads a policy's source, in HCL or JSON as it was written.
    ///
    /// Endpoint: `GET sys/policies/acl/name`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # let policy = r#"path "secret/data/app/*" { capabilities = ["read"] }"#;
    /// # client.sys().put_policy("app", policy).await?;
    /// assert!(client.sys().policy("app").await?.starts_with("path"));
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`NotFound`](crate::Code::NotFound).
    pub async fn policy(self, name: &str) -> Result<String> {
        let path = format!("sys/policies/acl/{}", ApiPath::parse(name)?.wire());
        self.run_traced("sys.policy", Call::get(&path, |spec, response| response.field(spec, "policy"))?).await
    }

    /// Creates or replaces a policy. Standbys apply it up to 100 ms later.
    ///
    /// Endpoint: `POST sys/policies/acl/name`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let policy = r#"path "secret/data/app/*" { capabilities = ["read"] }"#;
    /// client.sys().put_policy("app", policy).await?;
    /// assert_eq!(client.sys().policy("app").await?, policy);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`RequestRejected`](crate::Code::RequestRejected) if `policy` isn't a valid policy;
    /// [`Indeterminate`](crate::Code::Indeterminate).
    pub async fn put_policy(self, name: &str, policy: &str) -> Result<()> {
        // Never retried: a delayed request could undo a later change.
        let path = format!("sys/policies/acl/{}", ApiPath::parse(name)?.wire());
        let body = json!({ "policy": policy });
        self.run_traced("sys.put_policy", Call::post(&path, RetrySafety::Unsafe, body, ServerResponse::discard_body)?)
            .await
    }

    /// Deletes a policy. Succeeds if there is no such policy.
    ///
    /// Endpoint: `DELETE sys/policies/acl/name`.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # let policy = r#"path "secret/data/app/*" { capabilities = ["read"] }"#;
    /// # client.sys().put_policy("app", policy).await?;
    /// client.sys().delete_policy("app").await?;
    /// assert_eq!(client.sys().policy("app").await.unwrap_err().code(), baokit::Code::NotFound);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`RequestRejected`](crate::Code::RequestRejected) for a built-in policy that can't be deleted;
    /// [`Indeterminate`](crate::Code::Indeterminate).
    pub async fn delete_policy(self, name: &str) -> Result<()> {
        let call = Call::delete(&format!("sys/policies/acl/{}", ApiPath::parse(name)?.wire()))?;
        self.run_traced("sys.delete_policy", call).await
    }
}
