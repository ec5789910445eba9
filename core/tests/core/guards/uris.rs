//! A URI reaches only its own secret, in an allowed mount.
