//! `make test-problems`: findings, incidents, alerts, the recording and the demo, with ZooKeeper and kazoo. These tests wait for thresholds.

mod claim_places;
mod damaged_files;
mod demo;
mod families;
mod files;
mod findings;
mod handovers;
mod history;
mod hold_ends;
mod incidents;
mod problems;
mod queue_states;
mod recordings;
mod unwatched;
mod verdicts;
