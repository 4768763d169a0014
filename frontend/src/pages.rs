//! The pages.

mod application;
pub(crate) mod applications;
pub(crate) mod approvals;
pub(crate) mod audit;
mod audit_entry;
mod charts;
mod clusters;
pub(crate) mod compare;
mod contention;
mod deadlocks;
mod demo_hints;
pub(crate) mod ensemble;
pub(crate) mod events;
mod family_statistics;
mod files;
mod first_steps;
mod graph;
mod heat;
pub(crate) mod history;
mod lanes;
mod list;
pub(crate) mod lock;
pub(crate) mod locks;
mod node;
pub(crate) mod oversize;
pub(crate) mod overview;
pub(crate) mod problem;
pub(crate) mod problems;
pub(crate) mod queue;
mod queue_timeline;
pub(crate) mod queues;
mod remedies;
pub(crate) mod search;
mod selection;
mod session;
pub(crate) mod sessions;
pub(crate) mod settings;
pub(crate) mod sign_in;
pub(crate) mod transfer;
pub(crate) mod tree;
pub(crate) mod waits;

use leptos::prelude::*;
use zooscope_protocol::duration::Elapsed;
use zooscope_protocol::finding::Figure;
use zooscope_protocol::{Lock, Queue};

use crate::components::{duration, elapsed_with_level, figure_level, lock_level, sparkline};
use crate::format::Level;
use crate::pages::list::Row;

fn time_held(lock: Row<Lock>) -> AnyView {
    lock_duration(lock, Lock::time_held, Figure::TimeHeld)
}

fn longest_wait(lock: Row<Lock>) -> AnyView {
    lock_duration(lock, Lock::longest_wait, Figure::LongestWait)
}

/// Has the colour of the lock's findings about this figure.
fn lock_duration(
    lock: Row<Lock>,
    elapsed: fn(&Lock) -> Option<Elapsed>,
    figure: Figure,
) -> AnyView {
    let level = move || {
        lock.read().as_ref().map_or(Level::Ok, |lock| {
            figure_level(&lock.findings, figure).min(lock_level(lock))
        })
    };
    duration(move || lock.read().as_ref().and_then(elapsed), level)
}

fn oldest_item_age(queue: Row<Queue>) -> AnyView {
    let level = |queue: &Queue| figure_level(&queue.findings, Figure::OldestItem);
    let level = move || queue.read().as_ref().map_or(Level::Ok, level);
    elapsed_with_level(move || queue.read().as_ref()?.oldest, level).into_any()
}

fn depth_trend(queue: Row<Queue>) -> AnyView {
    let depths = move || {
        let depths = queue.read().as_ref().map(|queue| queue.trend.clone());
        depths.unwrap_or_default()
    };
    sparkline(depths, crate::text::depth_trend).into_any()
}

/// How much one step of the wheel or of a pinch zooms a chart. Above 1 it zooms in.
fn wheel_zoom_factor(event: &web_sys::WheelEvent) -> f64 {
    (-event.delta_y() / 240.0).clamp(-0.5, 0.5).exp()
}
