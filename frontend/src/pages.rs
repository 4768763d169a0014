//! The pages.

pub(crate) mod approvals;
pub(crate) mod audit;
mod audit_entry;
mod contention;
mod deadlocks;
pub(crate) mod events;
pub(crate) mod findings;
mod graph;
pub(crate) mod incidents;
mod list;
mod lock;
pub(crate) mod locks;
mod node;
pub(crate) mod overview;
mod queue;
pub(crate) mod queues;
mod recipe_form;
pub(crate) mod recipes;
mod remedies;
pub(crate) mod search;
mod session;
pub(crate) mod sessions;
pub(crate) mod sign_in;
pub(crate) mod tree;
pub(crate) mod waits;

use leptos::prelude::{Memo, Read as _};
use zooscope_protocol::{Lock, Queue};

use crate::components::level_of_codes;
use crate::format::Level;

const HELD_LONG: &str = "held_long";
const WAITING_LONG: &str = "waiting_long";

fn lock_duration_level(lock: Memo<Option<Lock>>, code: &'static str) -> Level {
    lock.read().as_ref().map_or(Level::Ok, |lock| level_of_codes(&lock.findings, &[code]))
}

fn queue_age_level(queue: Memo<Option<Queue>>) -> Level {
    let codes = ["no_consumer", "stuck_head"];
    queue.read().as_ref().map_or(Level::Ok, |queue| level_of_codes(&queue.findings, &codes))
}
