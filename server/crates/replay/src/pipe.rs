//! Runs the two halves of a long loop on two threads.

use std::sync::mpsc;
use std::{mem, panic, thread};

const BATCH_ITEMS: usize = 1_024;
const MAX_QUEUED_BATCHES: usize = 16;

/// Runs `produce` on this thread and `consume` on a new thread, and returns both results. `consume`
/// receives, in order, the items that `produce` passes to its callback.
pub fn pipe<T: Send, P, C: Send>(
    produce: impl FnOnce(&mut dyn FnMut(T)) -> P,
    consume: impl FnOnce(&mut dyn Iterator<Item = T>) -> C + Send,
) -> (P, C) {
    thread::scope(|scope| {
        let (sender, batches) = mpsc::sync_channel(MAX_QUEUED_BATCHES);
        let consumer = scope.spawn(|| consume(&mut batches.into_iter().flatten()));

        let mut batch = Vec::new();
        let produced = produce(&mut |item| {
            batch.push(item);
            if batch.len() == BATCH_ITEMS {
                let full = mem::replace(&mut batch, Vec::with_capacity(BATCH_ITEMS));
                sender.send(full).ok();
            }
        });
        sender.send(batch).ok();
        drop(sender);

        let consumed = consumer
            .join()
            .unwrap_or_else(|panic| panic::resume_unwind(panic));
        (produced, consumed)
    })
}
