//! What the mirrored tree contains: znodes and their sessions, and the locks and queues that they
//! form.

pub mod compare;
pub mod export;
pub mod family;
pub mod folder;
pub mod item_counts;
pub mod location;
pub mod lock;
pub mod queue;
pub mod recipe;
pub mod search;
pub mod session;
pub mod znode;
