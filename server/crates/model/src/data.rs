//! Reads the data of znodes: the messages inside its frames and encodings, and their JSON fields.

pub(crate) mod fields;
pub(crate) mod messages;
pub(crate) mod number;
pub(crate) mod values;
