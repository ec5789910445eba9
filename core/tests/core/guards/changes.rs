//! Changes are neither lost nor doubled, and a deletion removes only what was named.
