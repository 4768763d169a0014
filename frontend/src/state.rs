//! The state of the page, as signals that components read.

mod clock;
mod cluster;
mod drafts;
mod fetch;
mod first_start;
mod job_toasts;
mod operations;
mod permissions;
mod problems;
mod reviews;
mod rewind;
mod saved_paths;
mod search;
mod stream;
mod theme;
mod toasts;
mod user;
pub(crate) mod views;

pub(crate) use self::clock::*;
pub(crate) use self::cluster::*;
pub(crate) use self::drafts::*;
pub(crate) use self::fetch::*;
pub(crate) use self::first_start::*;
pub(crate) use self::job_toasts::*;
pub(crate) use self::operations::*;
pub(crate) use self::permissions::*;
pub(crate) use self::problems::*;
pub(crate) use self::reviews::*;
pub(crate) use self::rewind::*;
pub(crate) use self::saved_paths::*;
pub(crate) use self::search::*;
pub(crate) use self::stream::*;
pub(crate) use self::theme::*;
pub(crate) use self::toasts::*;
pub(crate) use self::user::*;
