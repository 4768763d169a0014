//! The measurements of `make bench`. `campaigns::scale` runs some of them with small numbers. Each
//! is compared with a reference without the console from the same run.

pub mod browser_speed;
pub mod busy_pages;
pub mod busy_queue;
pub mod caches;
pub mod first_screen;
pub mod fleet;
pub mod large_queue;
pub mod latency;
pub mod many_browsers;
pub mod memory;
pub mod plain_reads;
pub mod quantiles;
pub mod rescan;
pub mod scan;
pub mod scan_impact;
pub mod seeded_zookeeper;
pub mod tree_writes;
pub mod write_rate;

pub use quantiles::Quantiles;
pub use seeded_zookeeper::{SeededZooKeeper, TreeSize};
