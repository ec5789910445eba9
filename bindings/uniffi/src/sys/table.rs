//! Generates the methods of the administrative classes from a table, so that they all handle `timeout` the same way.

pub(super) type Handle = baokit_core::sys::SysHandle<crate::client::Client>;

/// Exports the operations of a class that holds a [`Handle`]. The first line gets core's operations from the handle.
/// Each row is one method: its arguments and their defaults, its result type, and the call.
macro_rules! operations {
    (
        $class:ident |$handle:ident| $it:ident = $open:expr;
        $($(#[$($doc:tt)*])* $name:ident($($argument:ident: $type:ty $(= $default:tt)?),*) -> $response:ty = $call:expr;)*
    ) => {
        #[uniffi::export]
        impl $class {
            $($(#[$($doc)*])*
            #[uniffi::method(default($($($argument = $default,)?)* timeout = None))]
            pub async fn $name(
                &self,
                $($argument: $type,)*
                timeout: Option<crate::timeout::Seconds>,
            ) -> crate::error::Result<$response> {
                let client = self.0.client();
                let $handle = self.0.with_client(client.core(timeout));
                let $it = $open;
                Ok(crate::results::IntoFfi::into_ffi(client.run($call).await?))
            })*
        }
    };
}
pub(super) use operations;
