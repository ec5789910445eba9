//! What differs between the desktop build and the mobile build. Each has a module with the same two types: `Runtime`,
//! which every client uses, and `RustTransport`, for a client without an application's transport.

cfg_select! {
    feature = "rust-transport" => {
        mod desktop;
        pub(crate) use desktop::{Runtime, RustTransport};
    }
    _ => {
        mod mobile;
        pub(crate) use mobile::{Runtime, RustTransport};
    }
}
