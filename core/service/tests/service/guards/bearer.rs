//! Tokens, keys and proofs that must be refused.
