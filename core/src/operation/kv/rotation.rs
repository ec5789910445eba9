//! Rotations that can be resumed.
//!
//! Given the same version and value, [`new_data`](super::change::new_data) builds the same data in every process, and
//! check-and-set lets only one of them write it. [`protocol`] records the rotation before and after the write, and
//! [`steps`] performs it.

mod apply;
mod generator;
mod protocol;
mod record;
mod request;
mod steps;

pub use apply::{Apply, ApplyError};
pub use generator::Generator;
pub use request::{Rotated, Rotation};
