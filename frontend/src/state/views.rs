//! The variants of [`View`] as types of their own. Each names its content, so that reading the wrong content does not compile.

use zooscope_protocol::action::operation::Operation;
use zooscope_protocol::cluster::ensemble;
use zooscope_protocol::history::problem::{ProblemKey, ProblemList, ProblemRow};
use zooscope_protocol::stream::view::{
    self, ApplicationDetail, ApplicationList, ChildList, LockDetail, LockList, ProblemFilter,
    QueueDetail, QueueList, SessionDetail, SessionList, WaitGraph,
};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::tree::queue::QueueSort;
use zooscope_protocol::tree::znode;
use zooscope_protocol::{ChildRange, ClusterInfo, Content, SessionId, View, ZnodePath};

pub(crate) trait TypedView {
    type Content: ViewContent;

    /// `None` subscribes to nothing.
    fn into_view(self) -> Option<View>;
}

impl<V: TypedView> TypedView for Option<V> {
    type Content = V::Content;

    fn into_view(self) -> Option<View> {
        self?.into_view()
    }
}

/// The payload of one variant of [`Content`].
pub(crate) trait ViewContent: 'static {
    fn of(content: &Content) -> Option<&Self>;
}

/// Declares the type for a variant of [`View`]. Its content is the variant of [`Content`] with the same name, unless the
/// declaration begins with `shared`.
macro_rules! typed_view {
    (shared $name:ident { $($field:ident: $type:ty),* } => $content:ty) => {
        pub(crate) struct $name { $(pub(crate) $field: $type),* }
        typed_view!(@typed $name, $content, Self { $($field),* } => View::$name { $($field),* });
    };
    ($name:ident { $($field:ident: $type:ty),* } => $content:ty) => {
        typed_view!(shared $name { $($field: $type),* } => $content);
        typed_view!(@content $name, $content);
    };
    ($name:ident($type:ty) => $content:ty) => {
        pub(crate) struct $name(pub(crate) $type);
        typed_view!(@typed $name, $content, Self(field) => View::$name(field));
        typed_view!(@content $name, $content);
    };
    ($name:ident => $content:ty) => {
        pub(crate) struct $name;
        typed_view!(@typed $name, $content, Self => View::$name);
        typed_view!(@content $name, $content);
    };
    (@typed $name:ident, $content:ty, $fields:pat => $view:expr) => {
        impl TypedView for $name {
            type Content = $content;

            fn into_view(self) -> Option<View> {
                let $fields = self;
                Some($view)
            }
        }
    };
    (@content $name:ident, $content:ty) => {
        impl ViewContent for $content {
            fn of(content: &Content) -> Option<&Self> {
                if let Content::$name(content) = content { Some(content) } else { None }
            }
        }
    };
}

typed_view!(Status => ClusterInfo);
typed_view!(Overview => view::Overview);
typed_view!(Locks { query: String, sort: LockSort, limit: u32 } => LockList);
typed_view!(shared Family { pattern: ZnodePath, query: String, sort: LockSort, limit: u32 } => LockList);
typed_view!(shared ChosenLocks { paths: Vec<ZnodePath> } => LockList);
typed_view!(Lock { path: ZnodePath } => LockDetail);
typed_view!(Queues { query: String, sort: QueueSort, limit: u32 } => QueueList);
typed_view!(Queue { path: ZnodePath, start: u32, limit: u32 } => QueueDetail);
typed_view!(Children(ChildRange) => ChildList);
typed_view!(Sessions { query: String, limit: u32 } => SessionList);
typed_view!(Session { session: SessionId } => SessionDetail);
typed_view!(Waits => WaitGraph);
typed_view!(Applications { query: String, limit: u32 } => ApplicationList);
typed_view!(Application { key: String } => Option<Box<ApplicationDetail>>);
typed_view!(Problems(ProblemFilter) => ProblemList);
typed_view!(Problem { key: ProblemKey } => Option<Box<ProblemRow>>);
typed_view!(Ensemble => ensemble::Ensemble);
typed_view!(Node { path: ZnodePath } => Option<Box<zooscope_protocol::Node>>);
typed_view!(Watchers { path: ZnodePath } => Option<znode::Watchers>);
typed_view!(Journal(view::EventFilter) => view::Journal);
typed_view!(Operations { id: Option<String> } => Vec<Operation>);

pub(crate) struct FilteredOverview {
    pub(crate) query: String,
}

impl TypedView for FilteredOverview {
    type Content = view::Overview;

    /// Without a query it is the view of the sidebar, which the server has made already.
    fn into_view(self) -> Option<View> {
        Some(match self.query.is_empty() {
            true => View::Overview,
            false => View::FilteredOverview { query: self.query },
        })
    }
}
