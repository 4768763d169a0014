//! `make test-problems`: recognition, findings, incidents, alerts, the past and the demo, with
//! ZooKeeper and kazoo. These tests wait for thresholds.

mod actions_on_queues;
mod applications;
mod claim_places;
mod console_faults;
mod contention;
mod damaged_files;
mod deadlocks;
mod declared_recipes;
mod demo;
mod families;
mod files;
mod files_masks;
mod findings;
mod handovers;
mod history;
mod hold_ends;
mod incidents;
mod open_files;
mod private_znodes;
mod problems;
mod queue_states;
mod queue_sums;
mod receivers;
mod recognition;
mod recordings;
mod settings;
mod two_consoles;
mod unwatched;
mod verdicts;
