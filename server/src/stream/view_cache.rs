//! Computes, compares and encodes each view once for all browsers that show it.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use tokio::time::{Duration, Instant};
use zooscope_protocol::codec::{Codec, EncodeError, Message};
use zooscope_protocol::{Content, Delta, RevisionId, View};

use crate::auth::Visibility;
use crate::auth::visibility::VisibleRevision;

/// The newest content of the views that are shown. Users with the same visibility share them.
#[derive(Debug, Default)]
pub struct ViewCache {
    views: Mutex<HashMap<ViewKey, CachedView>>,
}

/// The name of the cluster, who sees the view, and the view.
type ViewKey = (String, Arc<Visibility>, View);

#[derive(Debug)]
struct CachedView {
    revision: RevisionId,
    created_at: Instant,
    view: Arc<SharedView>,
}

impl ViewCache {
    /// If there are more, all are dropped and computed again.
    const MAX_VIEWS: usize = 1_024;

    /// Returns the view at this revision, or at an earlier one if it was computed within `max_age`.
    pub fn get(
        &self,
        cluster: &str,
        view: &View,
        revision: &VisibleRevision,
        max_age: Duration,
    ) -> (RevisionId, Arc<SharedView>) {
        let key = (cluster.to_owned(), revision.visibility().clone(), view.clone());
        let id = revision.id();
        let now = Instant::now();
        if let Some(cached) = self.views.lock().get(&key)
            && (cached.revision == id || now.duration_since(cached.created_at) < max_age)
        {
            return (cached.revision, cached.view.clone());
        }
        let content = revision.view(view);
        let mut views = self.views.lock();
        if views.len() >= Self::MAX_VIEWS {
            views.clear();
        }
        let previous = match views.get_mut(&key) {
            // Another connection has cached a newer revision in the meantime.
            Some(cached) if cached.revision > id => {
                return (id, SharedView::new(content, None));
            }
            // Keep the same allocation, because `delta_since` compares pointers first.
            Some(cached) if cached.view.content == content => {
                (cached.revision, cached.created_at) = (id, now);
                return (id, cached.view.clone());
            }
            cached => cached.map(|cached| &cached.view),
        };
        let view = SharedView::new(content, previous);
        views.insert(key, CachedView { revision: id, created_at: now, view: view.clone() });
        (id, view)
    }
}

/// The content of a view. Its delta and its encodings are computed when the first browser needs them.
#[derive(Debug)]
pub struct SharedView {
    content: Content,
    /// The content before this one, which most browsers have.
    previous: Weak<Self>,
    /// The difference to `previous`.
    delta: OnceLock<Option<Arc<Delta>>>,
    encoded: [EncodedView; Codec::ALL.len()],
}

#[derive(Debug, Default)]
struct EncodedView {
    content: OnceLock<Message>,
    delta: OnceLock<Message>,
}

/// The difference between two contents.
#[derive(Debug)]
pub struct ViewDelta {
    pub delta: Arc<Delta>,
    /// The view that caches the encoded delta. `None` if the delta starts at an older content.
    cached_in: Option<Arc<SharedView>>,
}

impl SharedView {
    pub fn new(content: Content, previous: Option<&Arc<Self>>) -> Arc<Self> {
        let previous = previous.map(Arc::downgrade).unwrap_or_default();
        Arc::new(Self { content, previous, delta: OnceLock::new(), encoded: Default::default() })
    }

    /// Returns `None` if nothing has changed.
    pub fn delta_since(self: &Arc<Self>, sent: &Arc<Self>) -> Option<ViewDelta> {
        if Arc::ptr_eq(self, sent) {
            return None;
        }
        let difference = || Delta::between(&sent.content, &self.content).map(Arc::new);
        if std::ptr::eq(self.previous.as_ptr(), Arc::as_ptr(sent)) {
            let delta = self.delta.get_or_init(difference).clone()?;
            return Some(ViewDelta { delta, cached_in: Some(self.clone()) });
        }
        Some(ViewDelta { delta: difference()?, cached_in: None })
    }

    pub(super) fn encode(&self, codec: Codec) -> Result<&Message, EncodeError> {
        get_or_try_init(&self.encoded[codec as usize].content, || codec.encode(&self.content))
    }
}

impl ViewDelta {
    /// Passes the encoded delta to `frame`.
    pub(super) fn encode<T>(
        &self,
        codec: Codec,
        frame: impl FnOnce(&Message) -> T,
    ) -> Result<T, EncodeError> {
        let encode = || codec.encode(&*self.delta);
        match &self.cached_in {
            None => encode().map(|message| frame(&message)),
            Some(view) => get_or_try_init(&view.encoded[codec as usize].delta, encode).map(frame),
        }
    }
}

fn get_or_try_init<T, E>(cell: &OnceLock<T>, init: impl FnOnce() -> Result<T, E>) -> Result<&T, E> {
    if let Some(value) = cell.get() {
        return Ok(value);
    }
    let value = init()?;
    Ok(cell.get_or_init(|| value))
}
