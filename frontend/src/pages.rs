//! The pages, in one module for each place of the sidebar. A place never imports another: what they share is in `panels`.

pub(crate) mod applications;
pub(crate) mod approvals;
pub(crate) mod ensemble;
pub(crate) mod history;
pub(crate) mod locks;
pub(crate) mod overview;
pub(crate) mod problems;
pub(crate) mod queues;
pub(crate) mod settings;
pub(crate) mod tree;

// These replace the places.
pub(crate) mod oversize;
pub(crate) mod sign_in;
