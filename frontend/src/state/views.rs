//! The views that pages subscribe to. The protocol declares them.

pub(crate) use zooscope_protocol::stream::view::typed::*;
use zooscope_protocol::stream::view::{self, View};
pub(crate) use zooscope_protocol::stream::view::{TypedView, ViewContent};

/// The overview of the locks and queues that match a query.
pub(crate) struct MatchingOverview {
    pub(crate) query: String,
}

impl TypedView for MatchingOverview {
    type Content = view::Overview;

    /// Without a query, this is the same view that the sidebar uses, which the server has already
    /// computed.
    fn into_view(self) -> Option<View> {
        Some(match self.query.is_empty() {
            true => View::Overview,
            false => View::FilteredOverview { query: self.query },
        })
    }
}
