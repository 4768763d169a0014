//! Formats and parses text, so that the server, the command line and the frontend agree.

pub mod diff;
pub mod duration;
pub mod escape;
pub mod layers;
pub mod moment;
pub mod padding;
pub mod protobuf;
pub mod size;
