//! The setters that log in with the identity of a cloud workload.

use super::Builder;

/// Logins with a cloud's identity. To use another mount, call `.option("auth_mount", path)` afterwards.
///
/// ```
/// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
/// # let builder = builder.url("https://openbao.internal:8200");
/// let built = builder.gcp("app", "https://openbao.internal").option("auth_mount", "jwt-gcp").build();
/// # assert!(built.is_ok());
/// ```
impl<T> Builder<T> {
    /// Logs in at `auth/aws` with the process's IAM credentials. The Rust client needs its feature `aws`. The options
    /// `aws_region` and `aws_server_id` must match the auth method's configuration. Endpoint: `POST auth/aws/login`.
    #[doc(alias = "iam")]
    pub fn aws(self, role: &str) -> Self {
        self.cloud_login("aws", role)
    }

    /// Logs in at `auth/jwt` with an identity token of the workload's Google service account. Endpoint:
    /// `POST auth/jwt/login`.
    #[doc(alias = "google")]
    pub fn gcp(self, role: &str, audience: &str) -> Self {
        self.identity_login("gcp", role, audience)
    }

    /// Logs in at `auth/jwt` with a token of Azure's managed identity for `resource`. The option `identity_client_id`
    /// selects a user-assigned identity. Endpoint: `POST auth/jwt/login`.
    pub fn azure(self, role: &str, resource: &str) -> Self {
        self.identity_login("azure", role, resource)
    }

    /// Logs in at `auth/jwt` with the identity token of a GitHub Actions job that has the permission `id-token: write`.
    /// The builder must have read the environment, as `Client::builder_from_env` does. Endpoint: `POST auth/jwt/login`.
    pub fn github_actions(self, role: &str, audience: &str) -> Self {
        self.identity_login("github", role, audience)
    }

    fn identity_login(self, identity: &str, role: &str, audience: &str) -> Self {
        self.cloud_login("jwt", role).option("identity", identity).option("identity_audience", audience)
    }

    fn cloud_login(mut self, method: &str, role: &str) -> Self {
        self.draft.login.prepare_cloud_login();
        self.option("auth_method", method).option("auth_role", role)
    }
}
