//! AppRole: its roles, their role ids, and the secret ids that are given out.

use super::answers::{Role, SecretId, SecretIdInfo, Wrapped};
use super::table::{Handle, operations};
use crate::answers::record;
use crate::secret::Hidden;
use crate::timeout::Seconds;

/// The operations on AppRole at one mount.
#[derive(Debug, uniffi::Object)]
pub struct AppRole(pub(super) Handle);

operations! {
    AppRole |handle| app_role = handle.app_role()?;

    /// Lists the names of the roles.
    roles() -> Vec<String> = Ok(app_role.roles().await?);

    /// Reads a role.
    role(name: String) -> Role = record(app_role.role(&name).await?);

    /// Creates or changes a role. Its role id and existing secret ids stay valid.
    put_role(name: String, role: Role) -> () = Ok(app_role.put_role(&name, &record(role)?).await?);

    /// Deletes a role with its secret ids.
    delete_role(name: String) -> () = Ok(app_role.delete_role(&name).await?);

    /// Reads a role's id.
    role_id(name: String) -> Hidden = Ok(app_role.role_id(&name).await?.into());

    /// Creates a secret id.
    secret_id(name: String) -> SecretId = Ok(app_role.secret_id(&name).await?.into());

    /// Creates a secret id and wraps it for this long, so that it can be passed on to the program that unwraps it.
    wrapped_secret_id(name: String, ttl: Seconds) -> Wrapped =
        Ok(app_role.wrapped_secret_id(&name, ttl.0).await?.into());

    /// Lists the accessors of a role's secret ids.
    secret_id_accessors(name: String) -> Vec<String> = Ok(app_role.secret_id_accessors(&name).await?);

    /// Reads how long a secret id is valid, by its accessor.
    secret_id_info(name: String, accessor: String) -> SecretIdInfo =
        record(app_role.secret_id_info(&name, &accessor).await?);

    /// Destroys a secret id, by its accessor.
    destroy_secret_id(name: String, accessor: String) -> () = Ok(app_role.destroy_secret_id(&name, &accessor).await?);
}
