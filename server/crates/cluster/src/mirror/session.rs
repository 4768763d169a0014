//! The part of a ZooKeeper session that the mirror uses, so that tests can put a simulated server
//! behind it.

use std::fmt::Debug;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _};
use tokio::time::Instant;
use zooscope_protocol::{SessionId, Stat, ZnodePath, Zxid};

use crate::options::Options;
use crate::zookeeper::{
    ConnectionState, Error, Listing, Progress, Read, ReadResult, ServerKind, ServerSoftware,
    SessionHandle, Splitter, WatchEvent,
};

pub(super) type Answer<'a, T> = BoxFuture<'a, Result<T, Error>>;
/// Completes when the watch fires. Dropping it removes the watch.
pub(super) type ChildWatch = BoxFuture<'static, ()>;
pub(super) type Events = BoxStream<'static, WatchEvent>;

pub(super) trait Connector: Debug + Send + Sync {
    fn open(&self) -> Answer<'_, Arc<dyn Session>>;
}

/// The operations of a session that the mirror uses. They are documented at [`SessionHandle`].
pub(super) trait Session: Debug + Send + Sync {
    /// Returns the real session, for requests that don't affect the mirrored tree. A simulated
    /// session returns `None`.
    fn handle(&self) -> Option<&SessionHandle>;

    fn id(&self) -> SessionId;
    fn software(&self) -> &ServerSoftware;
    fn splitter(&self) -> &Splitter;
    fn connection_state(&self) -> ConnectionState;
    fn disconnected(&self) -> BoxFuture<'static, Error>;
    fn progress(&self) -> Progress;

    fn watch(&self) -> Answer<'_, Events>;
    fn event_count(&self) -> u64;
    fn bunch_complete_at(&self, arrived: Instant) -> Option<Instant>;
    fn hurry_events(&self);

    fn sync(&self) -> Answer<'_, ()>;
    fn stat<'a>(&'a self, path: &'a ZnodePath) -> Answer<'a, Option<Stat>>;
    fn data<'a>(&'a self, path: &'a ZnodePath) -> Answer<'a, (Option<Vec<u8>>, Stat)>;
    fn read_part<'a>(&'a self, reads: &'a [Read]) -> Answer<'a, Vec<ReadResult>>;
    fn list<'a>(
        &'a self,
        path: &'a ZnodePath,
        with_watch: bool,
    ) -> Answer<'a, (Listing, Option<ChildWatch>)>;
    fn count_znodes(&self) -> BoxFuture<'_, Option<(Zxid, i64)>>;
}

impl dyn Session + '_ {
    pub(super) fn last_zxid(&self) -> Zxid {
        self.progress().zxid
    }

    pub(super) fn has_multi_read(&self) -> bool {
        self.software().kind == ServerKind::Current
    }

    /// Sends the smallest request whose reply carries the server's last zxid.
    pub(super) async fn ping(&self) -> Result<(), Error> {
        match self.stat(&ZnodePath::root()).await {
            Ok(_) | Err(Error::NoAuth) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

impl Connector for Options {
    fn open(&self) -> Answer<'_, Arc<dyn Session>> {
        Box::pin(async {
            let session = SessionHandle::open(&self.access, self.session_timeout).await?;
            Ok(Arc::new(session) as _)
        })
    }
}

impl Session for SessionHandle {
    fn handle(&self) -> Option<&SessionHandle> {
        Some(self)
    }

    fn id(&self) -> SessionId {
        self.id()
    }

    fn software(&self) -> &ServerSoftware {
        self.software()
    }

    fn splitter(&self) -> &Splitter {
        self.splitter()
    }

    fn connection_state(&self) -> ConnectionState {
        self.connection_state()
    }

    fn disconnected(&self) -> BoxFuture<'static, Error> {
        self.disconnected().boxed()
    }

    fn progress(&self) -> Progress {
        self.progress()
    }

    fn watch(&self) -> Answer<'_, Events> {
        Box::pin(async {
            let events = stream::unfold(self.watch().await?, |mut watch| async {
                Some((watch.next().await, watch))
            });
            Ok(events.boxed())
        })
    }

    fn event_count(&self) -> u64 {
        self.event_count()
    }

    fn bunch_complete_at(&self, arrived: Instant) -> Option<Instant> {
        self.bunch_complete_at(arrived.into()).map(Instant::from)
    }

    fn hurry_events(&self) {
        self.hurry_events();
    }

    fn sync(&self) -> Answer<'_, ()> {
        self.sync().boxed()
    }

    fn stat<'a>(&'a self, path: &'a ZnodePath) -> Answer<'a, Option<Stat>> {
        self.stat(path).boxed()
    }

    fn data<'a>(&'a self, path: &'a ZnodePath) -> Answer<'a, (Option<Vec<u8>>, Stat)> {
        self.data(path).boxed()
    }

    fn read_part<'a>(&'a self, reads: &'a [Read]) -> Answer<'a, Vec<ReadResult>> {
        self.read_part(reads).boxed()
    }

    fn list<'a>(
        &'a self,
        path: &'a ZnodePath,
        with_watch: bool,
    ) -> Answer<'a, (Listing, Option<ChildWatch>)> {
        Box::pin(async move {
            let (listing, watch) = self.list(path, with_watch).await?;
            Ok((listing, watch.map(|watch| watch.fired().boxed())))
        })
    }

    fn count_znodes(&self) -> BoxFuture<'_, Option<(Zxid, i64)>> {
        self.count_znodes().boxed()
    }
}
