//! `make test-ecosystem`: the console with Curator, aiozk, Spark, Zuul, reverse proxies,
//! Prometheus, Schemathesis and libfaketime.

mod aiozk;
mod alertmanager;
mod busy_consumers;
mod clock_jumps;
mod curator_containers;
mod curator_fixes;
mod curator_items;
mod curator_queues;
mod curator_recipes;
mod curator_waits;
mod lost_session;
mod metrics;
mod openapi;
mod release_curator;
mod restored_recipes;
mod reverse_proxies;
mod spark;
mod two_holders;
mod zuul;
