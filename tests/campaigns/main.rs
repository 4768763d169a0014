//! `make test-campaigns`: long randomised tests and tests under load.

mod busy_queues;
mod churn;
mod crashes;
mod damaged_folder;
mod demo;
mod demo_files;
mod exact_undo;
mod figures;
mod full_disk;
mod gentle_jobs;
mod hidden_changes;
mod history;
mod interrupted_moves;
mod large_subtree;
mod leader_kills;
mod race;
mod restricted_user;
mod round_trips;
mod scale;
mod transfers;
