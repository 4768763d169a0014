//! Finds the updates for the subscriptions of a browser. Each view is computed, compared and
//! encoded once for all browsers.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, OnceLock, Weak};
use std::task::Poll;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use hyper::body::{Buf, Bytes};
use parking_lot::Mutex;
use serde::Serialize;
use tokio::time::{Duration, Instant};
use tokio_util::task::AbortOnDropHandle;
use zooscope_host::error_chain;
use zooscope_protocol::action::refusal::{ReadRefusal, RequestRefusal, StreamRefusal};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::stream::codec::{Codec, EncodeError, Message};
use zooscope_protocol::stream::view::{EventFilter, ProblemFilter};
use zooscope_protocol::{
    Capabilities, ChildRange, ClientFrame, Content, Delta, Refusal, RevisionId, SubscriptionId,
    Timestamp, View, ZnodePath,
};

use crate::access::Visibility;
use crate::app::{Denial, EventCursor, Verdicts, data_paths_of_content};

/// How long an open view relies on ZooKeeper's answer that the console may read a znode.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Provides the content of views to the subscriptions of one browser.
pub(super) trait ViewSource {
    /// Returns the newest content of a view. Returns `None` if there is no such cluster, or if the
    /// view is the journal and is unchanged since the last call with this `cursor`.
    fn view(
        &self,
        cluster: &str,
        view: &View,
        cursor: &mut EventCursor,
    ) -> Option<(RevisionId, Arc<SharedView>)>;

    /// Finds the znodes whose data must be withheld. Answers that ZooKeeper has given since `since`
    /// are reused.
    fn check_access(
        &self,
        cluster: &str,
        paths: Arc<[ZnodePath]>,
        since: Instant,
    ) -> BoxFuture<'static, Verdicts>;

    fn has_cluster(&self, cluster: &str) -> bool {
        let status = self.view(cluster, &View::Status, &mut EventCursor::default());
        status.is_some()
    }

    /// Returns a number that changes whenever the content of the view may have changed. This avoids
    /// needless work for a view that the [`ViewCache`] does not hold, such as the list of
    /// operations. Returns `None` if the view has no such number.
    fn version(&self, _: &View) -> Option<u64> {
        None
    }

    /// Returns the capabilities of a cluster. An unknown cluster gets those of a live ZooKeeper.
    fn capabilities(&self, _cluster: &str) -> Capabilities {
        Capabilities::ZOOKEEPER
    }
}

/// A message that brings a subscription up to date.
#[derive(Debug)]
pub(super) enum Update {
    Snapshot {
        id: SubscriptionId,
        revision: RevisionId,
        view: Arc<SharedView>,
    },
    Delta {
        id: SubscriptionId,
        from: RevisionId,
        to: RevisionId,
        delta: Arc<EncodedValue<Delta>>,
    },
}

/// A subscription to a view as it was at the past moment `at`. That content never changes, so it is
/// sent once, without deltas.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PastView {
    pub(super) id: SubscriptionId,
    pub(super) cluster: String,
    pub(super) view: View,
    pub(super) at: Timestamp,
}

/// The kind of a valid message of the browser.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ClientMessage {
    Subscribe,
    Unsubscribe,
    Pong,
    Drawn { frames: u64 },
}

#[derive(Debug)]
pub(super) struct Subscriptions {
    limit: usize,
    subscriptions: BTreeMap<SubscriptionId, Subscription>,
}

#[derive(Debug)]
struct Subscription {
    cluster: String,
    view: View,
    /// The past moment that the browser has asked for, or `None` for a live view.
    at: Option<Timestamp>,
    /// Whether a view of the past still has to be sent. Live views ignore this flag.
    is_due: bool,
    /// The newest content, which may have data that must be withheld.
    newest: Option<(RevisionId, Arc<SharedView>)>,
    check: Check,
    /// The last content that was sent. `None` for a view of the past.
    sent: Option<(RevisionId, Arc<SharedView>)>,
    /// The [`ViewSource::version`] at the last update.
    version: Option<u64>,
    cursor: EventCursor,
}

/// The state of the check that the data in a subscription's newest content must pass. The check
/// runs in a task, so that a slow ZooKeeper delays neither the other views nor the heartbeats.
#[derive(Debug)]
enum Check {
    Due,
    Running {
        started: Instant,
        task: AbortOnDropHandle<Verdicts>,
    },
    Done {
        as_of: Instant,
    },
}

impl Subscriptions {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            limit,
            subscriptions: BTreeMap::new(),
        }
    }

    /// Decodes and applies a message of the browser. An error contains the ID of the refused
    /// subscription, unless the message could not be decoded.
    pub(super) fn receive(
        &mut self,
        message: &Message,
        codec: Codec,
        source: &impl ViewSource,
    ) -> Result<ClientMessage, (Option<SubscriptionId>, Refusal)> {
        let frame = codec.decode_client(message).map_err(|error| {
            let error = Verbatim::new(error_chain(&error));
            (None, Refusal::from(StreamRefusal::InvalidFrame { error }))
        })?;

        match frame {
            ClientFrame::Subscribe {
                id,
                cluster,
                view,
                at,
            } => {
                let capabilities = source.capabilities(&cluster);
                validate(&view, at, capabilities).map_err(|refusal| (Some(id), refusal))?;

                if !source.has_cluster(&cluster) {
                    let cluster = Verbatim::new(cluster);
                    return Err((Some(id), ReadRefusal::NoSuchCluster { cluster }.into()));
                }

                // A known ID replaces its subscription, so it does not count against the limit.
                if self.subscriptions.len() >= self.limit && !self.subscriptions.contains_key(&id) {
                    let max = self.limit as u64;
                    return Err((Some(id), StreamRefusal::TooManySubscriptions { max }.into()));
                }

                let subscription = Subscription {
                    cluster,
                    view,
                    at,
                    is_due: true,
                    newest: None,
                    check: Check::Due,
                    sent: None,
                    version: None,
                    cursor: EventCursor::default(),
                };
                self.subscriptions.insert(id, subscription);
                Ok(ClientMessage::Subscribe)
            }
            ClientFrame::Unsubscribe { id } => {
                self.subscriptions.remove(&id);
                Ok(ClientMessage::Unsubscribe)
            }
            ClientFrame::Pong { .. } => Ok(ClientMessage::Pong),
            ClientFrame::Drawn { frames } => Ok(ClientMessage::Drawn { frames }),
        }
    }

    /// Returns the cluster and the view of each subscription, except for views of the past.
    pub(super) fn views(&self) -> impl Iterator<Item = (&str, &View)> {
        let present = self
            .subscriptions
            .values()
            .filter(|subscription| subscription.at.is_none());
        present.map(|subscription| (subscription.cluster.as_str(), &subscription.view))
    }

    /// Returns the views of the past that still have to be sent, and marks them as sent.
    pub(super) fn take_past_views(&mut self) -> Vec<PastView> {
        let due = self
            .subscriptions
            .iter_mut()
            .filter(|(_, subscription)| subscription.is_due);

        let past = due.filter_map(|(id, subscription)| {
            subscription.is_due = false;
            let Subscription {
                cluster, view, at, ..
            } = subscription;

            Some(PastView {
                id: *id,
                cluster: cluster.clone(),
                view: view.clone(),
                at: (*at)?,
            })
        });
        past.collect()
    }

    /// Marks all views of the past to be sent again, and holds back the content that waits for its
    /// check. Both are needed when the user's visibility has changed.
    pub(super) fn invalidate(&mut self) {
        for subscription in self.subscriptions.values_mut() {
            subscription.is_due = true;
            subscription.check = Check::Due;
        }
    }

    /// Resets all subscriptions, so that each gets a new snapshot. This is needed when the clusters
    /// have changed, because their revision numbers may have started again.
    ///
    /// Returns a refusal for each subscription whose cluster is gone. Such a subscription is kept,
    /// and continues if the cluster comes back.
    pub(super) fn restart(&mut self, source: &impl ViewSource) -> Vec<(SubscriptionId, Refusal)> {
        let mut refusals = Vec::new();
        for (id, subscription) in &mut self.subscriptions {
            subscription.is_due = true;
            subscription.newest = None;
            subscription.check = Check::Due;
            subscription.sent = None;
            subscription.version = None;
            subscription.cursor = EventCursor::default();

            if !source.has_cluster(&subscription.cluster) {
                let cluster = Verbatim::new(&subscription.cluster);
                refusals.push((*id, ReadRefusal::NoSuchCluster { cluster }.into()));
            }
        }
        refusals
    }

    pub(super) fn shows_journal(&self) -> bool {
        self.views()
            .any(|(_, view)| matches!(view, View::Journal(_)))
    }

    pub(super) fn shows_operations(&self) -> bool {
        self.views()
            .any(|(_, view)| matches!(view, View::Operations { .. }))
    }

    /// Returns an update for each subscription whose view has changed since the last call. A
    /// view for which ZooKeeper must be asked gets its update from [`Self::finish_check`] instead.
    pub(super) fn updates(&mut self, source: &impl ViewSource) -> Vec<Update> {
        let updates = self
            .subscriptions
            .iter_mut()
            .filter_map(|(id, subscription)| subscription.update(*id, source));
        updates.collect()
    }

    /// Returns the start of the oldest running check.
    pub(super) fn checking_since(&self) -> Option<Instant> {
        let checks = self.subscriptions.values().map(|it| &it.check);
        let starts = checks.filter_map(|check| match check {
            Check::Running { started, .. } => Some(*started),
            Check::Due | Check::Done { .. } => None,
        });
        starts.min()
    }

    /// Waits until a check ends, and returns the update that has waited for it, if there is one.
    /// This future can be cancelled safely.
    pub(super) async fn finish_check(&mut self) -> Option<Update> {
        std::future::poll_fn(|context| {
            for (id, subscription) in &mut self.subscriptions {
                if let Check::Running { task, .. } = &mut subscription.check
                    && let Poll::Ready(verdicts) = task.poll_unpin(context)
                {
                    return Poll::Ready(subscription.release(*id, verdicts.ok()));
                }
            }
            Poll::Pending
        })
        .await
    }
}

impl Subscription {
    /// Reads the newest content, and starts its check if it is new or its last check is old.
    /// Returns the update if the check needs no request to ZooKeeper. Returns `None` for a view of
    /// the past.
    fn update(&mut self, id: SubscriptionId, source: &impl ViewSource) -> Option<Update> {
        if self.at.is_some() || matches!(self.check, Check::Running { .. }) {
            return None;
        }

        // An uncached view is not computed again while its version stays the same.
        let version = source.version(&self.view);
        if version.is_some() && std::mem::replace(&mut self.version, version) == version {
            return None;
        }

        if let Some((revision, view)) = source.view(&self.cluster, &self.view, &mut self.cursor) {
            let earlier = self.newest.replace((revision, view.clone()));
            if earlier.is_none_or(|(_, earlier)| !Arc::ptr_eq(&earlier, &view)) {
                self.check = Check::Due;
            }
        }
        if matches!(self.check, Check::Done { as_of } if as_of.elapsed() < RECHECK_INTERVAL) {
            return None;
        }

        let paths = self.newest.as_ref()?.1.data_paths(&self.view).clone();
        if paths.is_empty() {
            return self.release(id, None);
        }

        // A first snapshot is checked like the answer to an HTTP request, without older answers.
        let started = Instant::now();
        let since = self
            .sent
            .as_ref()
            .and(started.checked_sub(RECHECK_INTERVAL));
        let mut check = source.check_access(&self.cluster, paths, since.unwrap_or(started));
        if let Some(verdicts) = (&mut check).now_or_never() {
            return self.release(id, Some(verdicts));
        }

        let task = AbortOnDropHandle::new(tokio::spawn(check));
        self.check = Check::Running { started, task };
        None
    }

    /// Removes the denied data from the newest content. Without verdicts, all data is denied.
    /// Returns a snapshot the first time, and afterwards the delta to the content that was last
    /// sent, or `None` if nothing has changed.
    fn release(&mut self, id: SubscriptionId, verdicts: Option<Verdicts>) -> Option<Update> {
        self.check = Check::Due;
        let (revision, mut view) = self.newest.clone()?;
        let mut verdicts =
            verdicts.unwrap_or_else(|| Verdicts::unconfirmed(view.data_paths(&self.view)));
        self.check = Check::Done {
            as_of: verdicts.as_of,
        };

        // While ZooKeeper does not answer, a page keeps the data that it already has.
        if let Some((_, sent)) = self.sent.as_ref().filter(|_| !verdicts.denials.is_empty()) {
            for path in sent.data_paths(&self.view).iter() {
                if verdicts.denials.get(path) == Some(&Denial::Unconfirmed) {
                    verdicts.denials.remove(path);
                }
            }
        }
        if !verdicts.denials.is_empty() {
            let mut content = view.content.value.clone();
            verdicts.apply_to_content(&mut content, &parent_of(&self.view));
            view = SharedView::new(content, None);
        }

        let update = match &self.sent {
            None => Update::Snapshot {
                id,
                revision,
                view: view.clone(),
            },
            Some((from, sent)) => Update::Delta {
                id,
                from: *from,
                to: revision,
                delta: view.delta_since(sent)?,
            },
        };
        self.sent = Some((revision, view));

        Some(update)
    }
}

fn parent_of(view: &View) -> ZnodePath {
    view.path().cloned().unwrap_or_else(ZnodePath::root)
}

impl Update {
    /// Encodes the update as a message. The message refers to the shared encoding of the content,
    /// so that this is not copied for each browser.
    pub(super) fn encode(&self, codec: Codec) -> Result<impl Buf + use<>, EncodeError> {
        let (envelope, field) = match self {
            Self::Snapshot { id, revision, view } => (
                codec.snapshot_envelope(*id, *revision),
                view.content.get(codec)?,
            ),
            Self::Delta {
                id,
                from,
                to,
                delta,
            } => (codec.delta_envelope(*id, *from, *to), delta.get(codec)?),
        };
        Ok(Bytes::from(envelope.head)
            .chain(field.clone())
            .chain(envelope.tail))
    }
}

/// The newest content of the views that browsers have subscribed to. Users for whom the same znodes
/// are hidden and masked share one entry.
#[derive(Debug, Default)]
pub(super) struct ViewCache {
    views: Mutex<HashMap<ViewKey, CachedView>>,
}

/// The key of a cached view. It consists of the cluster's instance number, which changes when the
/// cluster is restarted, the rules by which the content was redacted, and the view itself.
pub(super) type ViewKey = (u64, Arc<Visibility>, View);

#[derive(Debug)]
struct CachedView {
    revision: RevisionId,
    created_at: Instant,
    view: Arc<SharedView>,
}

impl ViewCache {
    /// The capacity of the cache. A full cache is cleared, and its views are computed again on
    /// demand.
    const MAX_VIEWS: usize = 1_024;

    /// Returns the cached view if it is at the revision `id`, or was computed within `max_age`.
    /// Otherwise computes it with `content`, and caches it.
    pub(super) fn get(
        &self,
        key: ViewKey,
        id: RevisionId,
        max_age: Duration,
        content: impl FnOnce() -> Content,
    ) -> (RevisionId, Arc<SharedView>) {
        let now = Instant::now();
        if let Some(cached) = self.views.lock().get(&key)
            && (cached.revision == id || now.duration_since(cached.created_at) < max_age)
        {
            return (cached.revision, cached.view.clone());
        }

        // The content is computed without holding the lock, so that other connections do not have
        // to wait.
        let content = content();
        let mut views = self.views.lock();
        if views.len() >= Self::MAX_VIEWS {
            views.clear();
        }

        let previous = match views.get_mut(&key) {
            // Another connection has cached a newer revision in the meantime.
            Some(cached) if cached.revision > id => {
                return (id, SharedView::new(content, None));
            }
            // The content is unchanged. Keep the cached `Arc`, so that `delta_since` sees the same
            // pointer and does not have to compare the contents for each browser.
            Some(cached) if cached.view.content.value == content => {
                cached.revision = id;
                cached.created_at = now;
                return (id, cached.view.clone());
            }
            cached => cached.map(|cached| &cached.view),
        };
        let view = SharedView::new(content, previous);
        views.insert(
            key,
            CachedView {
                revision: id,
                created_at: now,
                view: view.clone(),
            },
        );

        (id, view)
    }
}

/// The content of a view. Its delta and its encodings are computed when the first browser needs
/// them.
#[derive(Debug)]
pub(super) struct SharedView {
    content: EncodedValue<Content>,
    /// The content before this one, which most browsers have.
    previous: Weak<Self>,
    /// The difference to `previous`.
    delta: OnceLock<Option<Arc<EncodedValue<Delta>>>>,
    data_paths: OnceLock<Arc<[ZnodePath]>>,
}

impl SharedView {
    pub(super) fn new(content: Content, previous: Option<&Arc<Self>>) -> Arc<Self> {
        let previous = previous.map(Arc::downgrade).unwrap_or_default();
        Arc::new(Self {
            content: EncodedValue::new(content),
            previous,
            delta: OnceLock::new(),
            data_paths: OnceLock::new(),
        })
    }

    /// Returns the znodes whose data the content has. `view` is the view that has this content.
    fn data_paths(&self, view: &View) -> &Arc<[ZnodePath]> {
        self.data_paths
            .get_or_init(|| data_paths_of_content(&self.content.value, &parent_of(view)).into())
    }

    /// Returns the delta from the content that a browser has to this content, or `None` if nothing
    /// has changed.
    fn delta_since(self: &Arc<Self>, sent: &Arc<Self>) -> Option<Arc<EncodedValue<Delta>>> {
        if Arc::ptr_eq(self, sent) {
            return None;
        }

        let delta = || {
            Delta::between(&sent.content.value, &self.content.value)
                .map(EncodedValue::new)
                .map(Arc::new)
        };

        // Most browsers have the previous content, and share one delta. A browser that is further
        // behind gets its own.
        let is_previous = std::ptr::eq(self.previous.as_ptr(), Arc::as_ptr(sent));
        if is_previous {
            self.delta.get_or_init(delta).clone()
        } else {
            delta()
        }
    }
}

/// A value that is encoded once for each codec.
#[derive(Debug)]
pub(super) struct EncodedValue<T> {
    value: T,
    encodings: [OnceLock<Bytes>; Codec::ALL.len()],
}

impl<T: Serialize> EncodedValue<T> {
    fn new(value: T) -> Self {
        Self {
            value,
            encodings: Default::default(),
        }
    }

    fn get(&self, codec: Codec) -> Result<&Bytes, EncodeError> {
        let cached = &self.encodings[codec as usize];
        match cached.get() {
            Some(bytes) => Ok(bytes),
            None => codec
                .encode(&self.value)
                .map(|message| cached.get_or_init(|| message.into_bytes().into())),
        }
    }
}

const MAX_QUERY_BYTES: usize = 1_000;

/// Checks that a subscription stays within the limits on paths, rows and queries. If it asks for
/// the past moment `at`, this also checks that the cluster keeps a history of this kind of view.
fn validate(view: &View, at: Option<Timestamp>, capabilities: Capabilities) -> Result<(), Refusal> {
    let is_recorded = match view {
        View::Children(_)
        | View::Node { .. }
        | View::Applications { .. }
        | View::Application { .. } => capabilities.past_tree,
        View::Watchers { .. } | View::Journal(_) | View::Operations { .. } => false,
        _ => true,
    };
    if at.is_some() && !is_recorded {
        return Err(StreamRefusal::ViewNotRecorded.into());
    }

    if let Some(Err(error)) = view.path().map(ZnodePath::check_openable) {
        let error = Verbatim::new(error.to_string());
        return Err(RequestRefusal::InvalidPath { error }.into());
    }

    let (limit, query) = match view {
        View::Locks { limit, query, .. }
        | View::Family { limit, query, .. }
        | View::Queues { limit, query, .. }
        | View::Children(ChildRange { limit, query, .. })
        | View::Problems(ProblemFilter { limit, query, .. })
        | View::Journal(EventFilter { limit, query, .. })
        | View::Applications { limit, query }
        | View::Sessions { limit, query } => (*limit, query.as_str()),
        View::FilteredOverview { query } => (1, query.as_str()),
        View::Operations { id } => (1, id.as_deref().unwrap_or_default()),
        View::Queue { limit, .. } => (*limit, ""),
        View::ChosenLocks { paths } | View::ChosenQueues { paths }
            if paths.len() > View::MAX_CHOSEN =>
        {
            let max = View::MAX_CHOSEN as u32;
            return Err(StreamRefusal::InvalidViewLimit { max }.into());
        }
        View::Status
        | View::Overview
        | View::ChosenLocks { .. }
        | View::ChosenQueues { .. }
        | View::Lock { .. }
        | View::Session { .. }
        | View::Waits
        | View::Application { .. }
        | View::Problem { .. }
        | View::Ensemble
        | View::Node { .. }
        | View::Watchers { .. } => (1, ""),
    };
    if !(1..=View::MAX_ROWS).contains(&limit) {
        return Err(StreamRefusal::InvalidViewLimit {
            max: View::MAX_ROWS,
        }
        .into());
    }

    if query.len() > MAX_QUERY_BYTES {
        return Err(StreamRefusal::ViewQueryTooLong {
            max_bytes: MAX_QUERY_BYTES as u64,
        }
        .into());
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use zooscope_protocol::stream::view::{ChildList, QueueDetail};
    use zooscope_protocol::{Item, RefusalCode, Replica};

    use super::*;

    /// A source with the single cluster `demo`, whose views all contain the same number.
    struct CountingSource {
        state: RefCell<(u64, Arc<SharedView>)>,
        checks: Cell<u32>,
    }

    impl CountingSource {
        fn new() -> Self {
            Self {
                state: RefCell::new((0, SharedView::new(Self::content(0), None))),
                checks: Cell::new(0),
            }
        }

        fn content(total: u32) -> Content {
            Content::Children(ChildList {
                total,
                ..ChildList::default()
            })
        }

        fn advance(&self, total: u32) {
            let mut state = self.state.borrow_mut();
            *state = (
                state.0 + 1,
                SharedView::new(Self::content(total), Some(&state.1)),
            );
        }
    }

    impl ViewSource for CountingSource {
        fn view(
            &self,
            cluster: &str,
            _: &View,
            _: &mut EventCursor,
        ) -> Option<(RevisionId, Arc<SharedView>)> {
            let state = self.state.borrow();
            (cluster == "demo").then(|| (RevisionId(state.0), state.1.clone()))
        }

        /// Withdraws every znode from the second check on, after a round trip of 100 ms.
        fn check_access(
            &self,
            _: &str,
            paths: Arc<[ZnodePath]>,
            _: Instant,
        ) -> BoxFuture<'static, Verdicts> {
            let is_withdrawn = self.checks.replace(self.checks.get() + 1) > 0;
            let withdrawn = paths.iter().filter(|_| is_withdrawn);
            let verdicts = Verdicts {
                denials: withdrawn
                    .map(|path| (path.clone(), Denial::Withdrawn))
                    .collect(),
                as_of: Instant::now(),
            };
            Box::pin(tokio::time::sleep(Duration::from_millis(100)).map(|()| verdicts))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn open_view_loses_withdrawn_data_at_the_next_check() {
        let item = Item {
            preview: zooscope_protocol::Bytes(b"secret".to_vec()),
            ..Item::default()
        };
        let queue = |item: Item| {
            Content::Queue(QueueDetail {
                items: vec![item],
                ..QueueDetail::default()
            })
        };
        let source = CountingSource::new();
        source.state.borrow_mut().1 = SharedView::new(queue(item.clone()), None);

        let mut subscriptions = Subscriptions::new(1);
        let mut replica = Replica::default();
        let (id, subscribe) = replica.subscribe("demo", View::Overview, None);
        send(&mut subscriptions, &subscribe, &source).unwrap();

        for (checks, expected) in [(1, queue(item)), (2, queue(Item::default()))] {
            assert!(subscriptions.updates(&source).is_empty());
            let update = subscriptions.finish_check().await.unwrap();
            deliver(vec![update], &mut replica);
            assert_eq!(replica.content(id), Some(&expected));

            assert!(subscriptions.updates(&source).is_empty());
            assert_eq!(source.checks.get(), checks);
            tokio::time::advance(RECHECK_INTERVAL).await;
        }
    }

    fn send(
        subscriptions: &mut Subscriptions,
        frame: &ClientFrame,
        source: &CountingSource,
    ) -> Result<(), RefusalCode> {
        let message = Codec::Json.encode(frame).unwrap();
        subscriptions
            .receive(&message, Codec::Json, source)
            .map(drop)
            .map_err(|(_, refusal)| refusal.code)
    }

    #[test]
    fn slow_browser_gets_one_larger_delta() {
        let source = CountingSource::new();
        let mut subscriptions = Subscriptions::new(4);
        let mut replica = Replica::default();
        let (id, subscribe) = replica.subscribe("demo", View::Overview, None);
        send(&mut subscriptions, &subscribe, &source).unwrap();
        deliver(subscriptions.updates(&source), &mut replica);
        for total in 1..=100 {
            source.advance(total);
        }

        let updates = subscriptions.updates(&source);
        assert_eq!(updates.len(), 1);
        deliver(updates, &mut replica);
        assert_eq!(replica.content(id), Some(&CountingSource::content(100)));
        assert_eq!(replica.revision(id), Some(RevisionId(100)));
        source.advance(100);
        assert!(subscriptions.updates(&source).is_empty());
    }

    #[test]
    fn browser_that_is_behind_gets_its_own_delta() {
        let source = CountingSource::new();
        let mut browsers: Vec<_> = (0..3)
            .map(|_| (Subscriptions::new(4), Replica::default()))
            .collect();
        for (subscriptions, replica) in &mut browsers {
            let (_, subscribe) = replica.subscribe("demo", View::Overview, None);
            send(subscriptions, &subscribe, &source).unwrap();
            deliver(subscriptions.updates(&source), replica);
        }

        source.advance(1);
        let (subscriptions, replica) = &mut browsers[0];
        deliver(subscriptions.updates(&source), replica);
        source.advance(2);

        let deltas: Vec<_> = browsers
            .iter_mut()
            .map(|(subscriptions, replica)| {
                let updates = subscriptions.updates(&source);
                let [Update::Delta { delta, .. }] = updates.as_slice() else {
                    panic!("{updates:?}")
                };
                let delta = delta.clone();
                deliver(updates, replica);
                delta
            })
            .collect();

        for (_, replica) in &browsers {
            assert_eq!(
                replica.content(SubscriptionId(1)),
                Some(&CountingSource::content(2))
            );
        }

        let (subscriptions, _) = &mut browsers[0];
        assert!(subscriptions.updates(&source).is_empty());
        assert_eq!(deltas[0].value, deltas[1].value);
        assert!(
            !Arc::ptr_eq(&deltas[1], &deltas[2]),
            "a browser that was behind gets its own delta"
        );
    }

    #[test]
    fn browsers_at_the_same_revision_share_a_delta() {
        let first = SharedView::new(CountingSource::content(1), None);
        let second = SharedView::new(CountingSource::content(2), Some(&first));
        assert!(Arc::ptr_eq(
            &second.delta_since(&first).unwrap(),
            &second.delta_since(&first).unwrap()
        ));
    }

    #[test]
    fn view_of_the_past_is_sent_once() {
        let source = CountingSource::new();
        let mut subscriptions = Subscriptions::new(4);
        let mut replica = Replica::default();
        let at = Timestamp(7_000);
        let (id, subscribe) = replica.subscribe("demo", View::Waits, Some(at));
        send(&mut subscriptions, &subscribe, &source).unwrap();
        assert!(subscriptions.updates(&source).is_empty());

        let expected = PastView {
            id,
            cluster: "demo".to_owned(),
            view: View::Waits,
            at,
        };
        assert_eq!(subscriptions.take_past_views(), [expected]);
        assert_eq!(subscriptions.take_past_views(), []);

        subscriptions.invalidate();
        assert_eq!(subscriptions.take_past_views().len(), 1);
        let (_, journal) = replica.subscribe(
            "demo",
            View::Journal(EventFilter {
                path: None,
                query: String::new(),
                limit: 1,
            }),
            Some(at),
        );
        assert!(send(&mut subscriptions, &journal, &source).is_err());
    }

    /// Applies the updates to the replica, and asserts that both codecs decode to the same frame.
    fn deliver(updates: Vec<Update>, replica: &mut Replica) {
        for update in updates {
            let [binary, text] = [Codec::Postcard, Codec::Json].map(|codec| {
                let mut message = update.encode(codec).unwrap();
                message.copy_to_bytes(message.remaining()).to_vec()
            });

            let one = Codec::Postcard.decode(&Message::Binary(binary)).unwrap();
            let other = Codec::Json
                .decode(&Message::Text(String::from_utf8(text).unwrap()))
                .unwrap();
            assert_eq!(one, other);
            replica.receive(one);
        }
    }

    #[test]
    fn invalid_subscription_is_refused_with_a_code() {
        let source = CountingSource::new();
        let mut subscriptions = Subscriptions::new(1);
        let mut subscribe = |id: u32, cluster: &str, view: View| {
            let id = SubscriptionId(id);
            let cluster = cluster.to_owned();
            let frame = ClientFrame::Subscribe {
                id,
                cluster,
                view,
                at: None,
            };
            send(&mut subscriptions, &frame, &source).err()
        };

        assert_eq!(
            subscribe(1, "nowhere", View::Overview),
            Some(RefusalCode::UnknownCluster)
        );
        assert_eq!(
            subscribe(
                1,
                "demo",
                View::Journal(EventFilter {
                    path: None,
                    query: String::new(),
                    limit: 0
                })
            ),
            Some(RefusalCode::BadFrame)
        );
        assert_eq!(subscribe(1, "demo", View::Overview), None);
        assert_eq!(
            subscribe(1, "demo", View::Status),
            None,
            "the new view replaces the old one"
        );

        assert_eq!(
            subscribe(2, "demo", View::Overview),
            Some(RefusalCode::TooMany)
        );
    }
}
