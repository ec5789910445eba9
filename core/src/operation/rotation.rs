//! Rotations that can be resumed.
//!
//! [`new_data`](super::change::new_data) builds the same data from the same version and value in every process, and the
//! check-and-set parameter lets one of them write it. [`protocol`] records the rotation before and after that, and
//! [`steps`] runs it.

mod apply;
mod generator;
mod protocol;
mod record;
mod request;
mod steps;

pub use apply::{Apply, ApplyError};
pub use generator::Generator;
pub use request::{Rotated, Rotation};
