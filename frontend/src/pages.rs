//! The pages, with one module for each entry of the sidebar. These modules never import each other:
//! what they share is in `panels`.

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

// These pages have no entry in the sidebar. They are shown instead of the others.
pub(crate) mod oversize;
pub(crate) mod sign_in;
