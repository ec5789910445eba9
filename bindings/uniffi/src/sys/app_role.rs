//! AppRole: its roles, their role ids, and the secret ids that are given out.

use super::table::{Handle, operations};
use crate::answers::*;
use crate::secret::Hidden;
use crate::timeout::Seconds;

/// The operations on AppRole at one mount.
#[derive(Debug, uniffi::Object)]
pub struct AppRole(pub(super) Handle);

operations! {
    AppRole |handle| app_role = handle.app_role()?;

    /// Lists the names of the roles.
    roles() -> Vec<String> = app_role.roles();

    /// Reads a role.
    role(name: String) -> Role = app_role.role(&name);

    /// Creates or changes a role. Its role id and existing secret ids stay valid.
    put_role(name: String, role: Role) -> () = app_role.put_role(&name, &role.into());

    /// Deletes a role with its secret ids.
    delete_role(name: String) -> () = app_role.delete_role(&name);

    /// Reads a role's id.
    role_id(name: String) -> Hidden = app_role.role_id(&name);

    /// Creates a secret id.
    secret_id(name: String) -> SecretId = app_role.secret_id(&name);

    /// Creates a secret id and wraps it for this long, so that it can be passed on to the program that unwraps it.
    wrapped_secret_id(name: String, ttl: Seconds) -> Wrapped = app_role.wrapped_secret_id(&name, ttl.0);

    /// Lists the accessors of a role's secret ids.
    secret_id_accessors(name: String) -> Vec<String> = app_role.secret_id_accessors(&name);

    /// Reads how long a secret id is valid, by its accessor.
    secret_id_info(name: String, accessor: String) -> SecretIdInfo = app_role.secret_id_info(&name, &accessor);

    /// Destroys a secret id, by its accessor.
    destroy_secret_id(name: String, accessor: String) -> () = app_role.destroy_secret_id(&name, &accessor);
}
