//! Decisions of the PDP and the rules, and the permits that are stored for them.
