//! Runs a command that uses the server.

use std::io;
use std::process::Command;

use crate::DevServer;

impl DevServer {
    /// Runs `command` with `OPENBAO_URL`, `OPENBAO_TOKEN` and `TENANT_ALLOWED_MOUNTS` set for this server, and returns
    /// its exit code, or 1 if a signal stopped it. Blocks the calling thread.
    pub fn run(&self, command: &mut Command) -> io::Result<u8> {
        let settings =
            [("OPENBAO_URL", self.url()), ("OPENBAO_TOKEN", self.root_token()), ("TENANT_ALLOWED_MOUNTS", "secret")];
        for (name, _) in std::env::vars_os().filter(|(name, _)| Self::is_server_variable(&name.to_string_lossy())) {
            command.env_remove(name);
        }
        let status = command.envs(settings).status()?;
        Ok(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(1))
    }

    /// Returns `true` for a variable that could lead a test to a real server, or is meant for one, like its namespace.
    #[doc(hidden)]
    #[must_use]
    pub fn is_server_variable(name: &str) -> bool {
        // Windows ignores the case.
        let name = name.to_ascii_uppercase();
        name == "BAOKIT_SECRETS_API"
            || ["OPENBAO_", "BAO_", "VAULT_", "HASHICORP_"].iter().any(|it| name.starts_with(it))
    }
}
