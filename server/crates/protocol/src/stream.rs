//! The WebSocket stream: the views that a browser subscribes to, and the frames that keep them
//! current.

pub mod codec;
pub mod delta;
pub mod frame;
pub mod replica;
pub mod view;
