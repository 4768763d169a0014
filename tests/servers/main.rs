//! `make test-servers`: ensembles, other ZooKeeper versions, and optional parts of the server such
//! as the AdminServer.

mod addresses;
mod campaign;
mod defaults;
mod disconnected_consumer;
mod fallback;
mod health;
mod kerberos;
mod large_replies;
mod load;
mod members;
mod outages;
mod query_budget;
mod read_only;
mod routes;
mod sessions;
mod sickness;
mod startup;
mod versions;
mod writes;
