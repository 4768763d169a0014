//! Parts of pages that several sections of the console share. Unlike most components, panels load
//! their own data. They never import a page.

pub(crate) mod access_list;
pub(crate) mod applications;
pub(crate) mod cells;
pub(crate) mod charts;
pub(crate) mod comparison;
pub(crate) mod deadlocks;
pub(crate) mod ensemble;
pub(crate) mod events;
pub(crate) mod explanation;
pub(crate) mod files;
pub(crate) mod graph;
pub(crate) mod heat;
pub(crate) mod histogram;
pub(crate) mod lanes;
pub(crate) mod list;
pub(crate) mod problem;
pub(crate) mod profile;
pub(crate) mod queue_ranking;
pub(crate) mod queue_rows;
pub(crate) mod queue_timeline;
pub(crate) mod ranking;
pub(crate) mod remedies;
pub(crate) mod selection;
pub(crate) mod waiting;
pub(crate) mod znode_data;
