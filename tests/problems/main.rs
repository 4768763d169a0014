//! `make test-problems`: findings, incidents, alerts and the recording, with one ZooKeeper server and kazoo. These tests wait for thresholds.

mod damaged_files;
mod files;
mod findings;
mod history;
mod incidents;
mod problems;
mod recordings;
mod unwatched;
mod verdicts;
