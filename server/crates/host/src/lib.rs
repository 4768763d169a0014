#![doc = include_str!("../README.md")]

pub mod clock;
pub mod failpoint;
pub mod resources;
pub mod retention;
pub mod schema;
pub mod secret;
pub mod socket_owner;
pub mod storage;

/// The error and its causes on one line.
pub fn error_chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(": ")
}
