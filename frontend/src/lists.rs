//! Filtering, ordering and scrolling of lists, independent of the browser.

mod contention_rows;
mod highlight;
mod history_entries;
mod lock_lines;
mod path_history;
mod queue_lines;
mod ranking;
mod stable_order;
mod tree_directory;
mod tree_rows;
mod viewport;

pub use self::contention_rows::*;
pub use self::highlight::*;
pub use self::history_entries::*;
pub use self::lock_lines::*;
pub use self::path_history::*;
pub use self::queue_lines::*;
pub use self::ranking::*;
pub use self::stable_order::*;
pub use self::tree_directory::*;
pub use self::tree_rows::*;
pub use self::viewport::*;
