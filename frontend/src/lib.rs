#![cfg_attr(doc, doc = include_str!("../README.md"))]
// The `#[component]` macro makes the properties of components public, which this lint would report.
#![cfg_attr(target_arch = "wasm32", allow(unreachable_pub))]

pub mod connection_status;
pub mod format;
pub mod lists;
pub mod router;
pub mod text;
pub mod timeline;
pub mod wait_graph;

// The following modules need a browser.
#[cfg(target_arch = "wasm32")]
mod api;
#[cfg(target_arch = "wasm32")]
mod app;
#[cfg(target_arch = "wasm32")]
mod browser;
#[cfg(target_arch = "wasm32")]
mod components;
#[cfg(target_arch = "wasm32")]
mod pages;
#[cfg(target_arch = "wasm32")]
mod panels;
#[cfg(target_arch = "wasm32")]
mod state;

#[cfg(target_arch = "wasm32")]
pub use app::start;
