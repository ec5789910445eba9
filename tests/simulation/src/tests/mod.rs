//! Tests for the simulator itself. Its results only mean something if the checker catches violations and
//! the cluster is as hostile as a real one.

mod executor;
mod fact_table;
mod facts;
mod histories;
mod host;
mod leases;
mod logins;
mod notation;
mod rotation;
mod seeds;
