//! `make test-campaigns`: long randomised tests and tests under load, with one ZooKeeper server.

mod churn;
mod crashes;
mod history;
mod race;
mod scale;
