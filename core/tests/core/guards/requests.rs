//! Which requests are retried or redirected, and what their result may claim.
