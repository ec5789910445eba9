//! AppRole administration: roles, role IDs and secret IDs.

use super::table::{Handle, operations};
use crate::results::*;
use crate::secret::Hidden;
use crate::timeout::Seconds;

/// AppRole operations for one mount.
#[derive(uniffi::Object)]
pub struct AppRole(pub(super) Handle);

operations! {
    AppRole |handle| app_role = handle.app_role()?;

    /// Lists the names of the roles.
    roles() -> Vec<String> = app_role.roles();

    /// Reads a role.
    role(name: String) -> Role = app_role.role(&name);

    /// Creates or updates a role. Its role ID and existing secret IDs stay valid.
    put_role(name: String, role: Role) -> () = app_role.put_role(&name, &role.into());

    /// Deletes a role and its secret IDs.
    delete_role(name: String) -> () = app_role.delete_role(&name);

    /// Reads a role's ID.
    role_id(name: String) -> Hidden = app_role.role_id(&name);

    /// Generates a secret ID.
    secret_id(name: String) -> SecretId = app_role.secret_id(&name);

    /// Generates a secret ID, wrapped for `ttl`, for delivery to the application that will unwrap it.
    wrapped_secret_id(name: String, ttl: Seconds) -> Wrapped = app_role.wrapped_secret_id(&name, ttl.0);

    /// Lists the accessors of a role's secret IDs.
    secret_id_accessors(name: String) -> Vec<String> = app_role.secret_id_accessors(&name);

    /// Looks up a secret ID by its accessor.
    secret_id_info(name: String, accessor: String) -> SecretIdInfo = app_role.secret_id_info(&name, &accessor);

    /// Destroys a secret ID by its accessor.
    destroy_secret_id(name: String, accessor: String) -> () = app_role.destroy_secret_id(&name, &accessor);
}
