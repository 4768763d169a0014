//! A session with ZooKeeper.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::future::{try_join, try_join_all};
use tokio::time::timeout;
use zookeeper_client as zk;
use zooscope_model::RequestLimit;
use zooscope_protocol::action::CreateMode;
use zooscope_protocol::cluster::connection_test::ConnectCause;
use zooscope_protocol::{AclEntry, EventKind, SessionId, Stat, Timestamp, ZnodePath, Zxid};

use super::connect::{ConnectOptions, Credentials};
use super::limit::request_limit;
use super::relay::{NULL_DATA, Pass, Relay, RelayState};
use super::srvr::{ask, count_requests, count_znodes, identify};
use super::{
    Error, Reaction, Read, ReadResult, Server, ServerKind, ServerSoftware, Splitter, Write,
    ZnodeSizes,
};

/// The time limit for each request. `zookeeper_client` would wait for ever on a server that accepts
/// requests and never answers.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a writable session retries one throttled request.
const THROTTLE_TIMEOUT: Duration = Duration::from_secs(5);
const THROTTLE_PAUSE: Duration = Duration::from_millis(100);

/// The bits of ZooKeeper's permissions.
const PERMISSIONS: [(zk::Permission, u32); 5] = [
    (zk::Permission::READ, 1),
    (zk::Permission::WRITE, 2),
    (zk::Permission::CREATE, 4),
    (zk::Permission::DELETE, 8),
    (zk::Permission::ADMIN, 16),
];

/// The ACL of the console's own znodes: everybody may read them, only the console may change them.
static CONSOLE_ACL: [zk::Acl; 2] = [
    zk::Acl::new_const(zk::Permission::ALL, "auth", ""),
    zk::Acl::new_const(zk::Permission::READ, "world", "anyone"),
];

/// A ZooKeeper session. It is closed when the last clone is dropped. Paths are relative to the
/// chroot.
///
/// In addition to the errors that each method lists, any request can fail with an error of the
/// session or the connection, such as [`Error::NoAnswer`] or [`Error::ConnectionLost`]. These are
/// the errors whose [`Error::reaction`] is not `Accept`. After such an error, a write may or may
/// not have been executed.
#[derive(Debug, Clone)]
pub struct SessionHandle {
    client: zk::Client,
    purpose: Purpose,
    options: Arc<ConnectOptions>,
    software: Arc<ServerSoftware>,
    splitter: Arc<Splitter>,
    /// A watcher that has seen the state of the first connection, so its next change is the end of
    /// that connection.
    first_state: zk::StateWatcher,
    // The relay must be dropped after the client, because it forwards the request that closes the
    // session.
    pub(super) relay: Arc<Relay>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Reading,
    Writing,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConnectionState {
    Connected,
    /// The server has lost its quorum.
    ReadOnly,
    Disconnected,
}

/// The position of a session's server in the transaction history, according to its replies. No
/// znode changes while this value stays the same.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    /// The highest zxid in any reply so far.
    pub(crate) zxid: Zxid,
    /// How often a reply has had a lower zxid than the previous reply, as happens after the
    /// AdminServer's `restore`.
    pub(crate) setbacks: u64,
}

/// A recursive watch on everything below the chroot. The connection is closed if its events are not
/// received fast enough.
#[derive(Debug)]
pub(crate) struct Watch {
    watcher: zk::PersistentWatcher,
    relay: Arc<RelayState>,
}

/// A watch for the next change of a directory's children. The server checks the ACL of the
/// directory, not that of the child.
#[derive(Debug)]
pub(crate) struct ChildWatch(zk::OneshotWatcher);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum WatchEvent {
    Znode(ZnodeEvent),
    ConnectionChanged,
    InvalidPath(String),
    /// The session has ended. There are no further events.
    Ended,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ZnodeEvent {
    pub(crate) kind: EventKind,
    pub(crate) path: ZnodePath,
    /// The zxid of the change. Servers before 3.9 don't send it.
    pub(crate) zxid: Option<Zxid>,
    /// The last zxid that was known before the event arrived. The server sends an event before any
    /// reply that reflects the change, so any state of the znode that is newer than this zxid
    /// includes the change.
    pub(crate) previous_zxid: Zxid,
}

/// The children of a directory and its stat, both from the same moment.
#[derive(Debug)]
pub(crate) struct Listing {
    /// The names of the children, in no particular order.
    pub(crate) names: Vec<String>,
    pub(crate) stat: Stat,
}

/// Why a transaction failed. For `Failed`, [`Error::is_refusal`] tells whether the transaction
/// certainly changed nothing.
#[derive(Debug, Clone, thiserror::Error)]
pub enum CommitError {
    /// ZooKeeper refused one of the writes, so nothing was changed.
    #[error("write {index} of the transaction was refused")]
    Refused {
        index: usize,
        #[source]
        source: Error,
    },
    #[error("the transaction failed")]
    Failed(#[source] Error),
}

impl SessionHandle {
    /// Opens a session for reading, also on a read-only server. Each server is tried once, within
    /// about `session_timeout`.
    ///
    /// # Errors
    /// [`Error::Connect`], [`Error::LoginRequired`], [`Error::AuthFailed`] or
    /// [`Error::DigestMd5Disabled`], and [`Error::NoAnswer`] if a server opens the session and then
    /// stops answering.
    pub async fn open(options: &ConnectOptions, session_timeout: Duration) -> Result<Self, Error> {
        Self::open_for(Purpose::Reading, options, session_timeout).await
    }

    /// Like [`Self::open`], but skips read-only servers. The session retries throttled requests for
    /// a few seconds.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::open`].
    pub async fn open_writable(
        options: &ConnectOptions,
        session_timeout: Duration,
    ) -> Result<Self, Error> {
        Self::open_for(Purpose::Writing, options, session_timeout).await
    }

    /// Like [`Self::open`], but for testing a single server. It gives up after `limit`, and its
    /// error never contains text that the server has sent.
    pub(crate) async fn probe(
        options: &ConnectOptions,
        limit: Duration,
    ) -> Result<Self, ConnectCause> {
        let relay = Relay::start(options).await;
        let relay = relay.map_err(|_| ConnectCause::SessionFailed)?;
        let state = relay.state.clone();

        match timeout(
            limit,
            Self::open_through(relay, Purpose::Reading, options, limit),
        )
        .await
        {
            Ok(Ok(session)) => Ok(session),
            Ok(Err(error)) => Err(error.connect_cause()),
            Err(_) => {
                let error = state.connect_error().unwrap_or(Error::NoAnswer);
                Err(error.connect_cause())
            }
        }
    }

    async fn open_for(
        purpose: Purpose,
        options: &ConnectOptions,
        session_timeout: Duration,
    ) -> Result<Self, Error> {
        let relay = Relay::start(options)
            .await
            .map_err(|error| Error::Connect {
                cause: match options.tls {
                    Some(_) => ConnectCause::UnreadableCertificate,
                    None => ConnectCause::SessionFailed,
                },
                message: error.to_string(),
            })?;
        Self::open_through(relay, purpose, options, session_timeout).await
    }

    async fn open_through(
        relay: Relay,
        purpose: Purpose,
        options: &ConnectOptions,
        session_timeout: Duration,
    ) -> Result<Self, Error> {
        let mut connector = zk::Client::connector()
            .with_session_timeout(session_timeout)
            .with_readonly(purpose == Purpose::Reading)
            // Claiming version 3.4 only makes the client send `create`, which every server knows,
            // instead of `create2`.
            .with_server_version(3, 4, 0)
            .with_fail_eagerly();
        if let Some(pass) = &relay.pass {
            connector = connector.with_auth(Pass::SCHEME, pass.secret());
        }
        connector = match &options.credentials {
            Some(Credentials::Digest { user, password }) => {
                connector.with_auth("digest", format!("{user}:{}", password.expose()).as_bytes())
            }
            Some(Credentials::DigestMd5 { user, password }) => connector.with_sasl(
                zk::SaslOptions::digest_md5(user.clone(), password.expose().to_owned()),
            ),
            // The relay logs in with Kerberos, because it knows the real name of each server.
            Some(Credentials::Kerberos(_)) | None => connector,
        };

        let chroot = options.connect.chroot();
        let chroot = if chroot.is_root() {
            ""
        } else {
            chroot.as_str()
        };

        let servers: Vec<_> = relay.addresses.iter().map(ToString::to_string).collect();
        let client = connector
            .connect(&format!("{}{chroot}", servers.join(",")))
            .await;

        let failures = relay.state.connect_error();
        let client = client.map_err(|error| match Error::from(error) {
            Error::AuthFailed => explain_failed_login(options.credentials.as_ref(), &relay.state),
            error if error.reaction() == Reaction::NewSession => failures.clone().unwrap_or(error),
            error => error,
        })?;

        if let Some(error) = failures {
            tracing::warn!(
                %error,
                "connected to ZooKeeper, but another of its servers cannot be used"
            );
        }

        let first_state = client.state_watcher();
        let software = match relay.endpoint() {
            Some(server) => Arc::new(identify(&server).await),
            None => Arc::default(),
        };

        Ok(Self {
            client,
            purpose,
            options: Arc::new(options.clone()),
            software,
            splitter: Arc::new(Splitter::new(options)),
            first_state,
            relay: Arc::new(relay),
        })
    }

    /// The `ephemeralOwner` of the znodes that this session would create.
    pub fn id(&self) -> SessionId {
        SessionId(self.client.session_id().0)
    }

    /// Returns the server from the connect string that this session is connected to.
    pub(crate) fn server(&self) -> Option<Server> {
        self.relay.state.server.lock().clone()
    }

    /// Sends a four-letter word to this session's server, and returns the beginning of the answer.
    pub(crate) async fn ask_server(&self, word: &str) -> Option<String> {
        ask(&self.relay.endpoint()?, word).await
    }

    pub(crate) fn timeout(&self) -> Duration {
        self.client.session_timeout()
    }

    pub(crate) fn connection_state(&self) -> ConnectionState {
        match self.client.state() {
            zk::SessionState::SyncConnected => ConnectionState::Connected,
            zk::SessionState::ConnectedReadOnly => ConnectionState::ReadOnly,
            _ => ConnectionState::Disconnected,
        }
    }

    /// Counts the requests of other clients. Only the difference of two counts has a meaning;
    /// writes may count twice. `None` if the server does not answer `srvr`.
    pub(crate) async fn count_other_requests(&self) -> Option<i64> {
        let requests = count_requests(&self.relay.endpoint()?).await?;
        Some(requests.wrapping_sub(self.relay.state.replies.load(Ordering::Relaxed)))
    }

    /// The server's last transaction and its number of znodes, also outside the chroot. `None` if
    /// it does not answer `srvr`.
    pub(crate) async fn count_znodes(&self) -> Option<(Zxid, i64)> {
        count_znodes(&self.relay.endpoint()?).await
    }

    /// The number of replies that this session has received.
    pub(crate) fn reply_count(&self) -> u64 {
        self.relay
            .state
            .replies
            .load(Ordering::Relaxed)
            .cast_unsigned()
    }

    /// The number of events that have arrived for the recursive watch, including those that
    /// [`Watch::next`] has not returned yet.
    pub(crate) fn event_count(&self) -> u64 {
        self.relay.state.backlog.total()
    }

    /// Given an event that was received at `arrived`, returns when the rest of its bunch will have
    /// arrived, if that is still in the future. On a busy ensemble, the relay delivers events in
    /// bunches about 50 ms apart.
    pub(crate) fn bunch_complete_at(&self, arrived: Instant) -> Option<Instant> {
        let pace = self.relay.state.pace.lock();
        pace.complete_at(arrived, Instant::now())
    }

    /// Makes the relay forward each event at once for the next ten seconds, instead of in bunches.
    pub(crate) fn hurry_events(&self) {
        self.relay.state.pace.lock().hurry(Instant::now());
    }

    /// Returns the session's chroot, which is `/` if the connect string has none.
    pub fn chroot(&self) -> &ZnodePath {
        self.options.connect.chroot()
    }

    /// Returns the same session with paths that are relative to the ensemble's root instead of the
    /// chroot.
    pub fn without_chroot(self) -> Self {
        let (Ok(client) | Err(client)) = self.client.clone().chroot("/");
        Self { client, ..self }
    }

    pub(crate) fn software(&self) -> &ServerSoftware {
        &self.software
    }

    pub(crate) fn splitter(&self) -> &Splitter {
        &self.splitter
    }

    /// Returns the highest zxid in any reply of the server so far.
    pub(crate) fn last_zxid(&self) -> Zxid {
        Zxid(self.relay.state.last_zxid.load(Ordering::Relaxed))
    }

    pub(crate) fn progress(&self) -> Progress {
        Progress {
            zxid: self.last_zxid(),
            setbacks: self.relay.state.setbacks.load(Ordering::Relaxed),
        }
    }

    /// Waits until the session's first connection has ended. The client then reconnects by itself,
    /// but events are lost.
    pub(crate) fn disconnected(&self) -> impl Future<Output = Error> + use<> {
        let mut states = self.first_state.clone();
        async move {
            match states.changed().await {
                zk::SessionState::AuthFailed => Error::AuthFailed,
                zk::SessionState::Expired | zk::SessionState::Closed => Error::SessionEnded,
                _ => Error::ConnectionLost,
            }
        }
    }

    /// Sets a recursive watch on the chroot. Call this only for [`ServerKind::Current`]. It fails
    /// with [`Error::Marshalling`] if the server runs `WatchManagerOptimized`.
    pub(crate) async fn watch(&self) -> Result<Watch, Error> {
        let has_watch = &self.relay.state.has_recursive_watch;
        has_watch.store(true, Ordering::Relaxed);
        let watcher = with_timeout(
            self.client
                .watch("/", zk::AddWatchMode::PersistentRecursive),
        )
        .await;
        has_watch.store(watcher.is_ok(), Ordering::Relaxed);

        Ok(Watch {
            watcher: watcher?,
            relay: self.relay.state.clone(),
        })
    }

    /// Lists a directory, and may set a child watch on it.
    pub(crate) async fn list(
        &self,
        path: &ZnodePath,
        with_watch: bool,
    ) -> Result<(Listing, Option<ChildWatch>), Error> {
        let path = path.as_str();
        let (names, stat, watch) = if with_watch {
            let (names, stat, watcher) = self
                .request(|| self.client.get_and_watch_children(path))
                .await?;
            (names, stat, Some(ChildWatch(watcher)))
        } else {
            let (names, stat) = self.request(|| self.client.get_children(path)).await?;
            (names, stat, None)
        };

        let stat = to_stat(&stat);
        Ok((Listing { names, stat }, watch))
    }

    /// Sends one part of a batch, which must come from [`Self::splitter`]. The results are in the
    /// order of the reads.
    ///
    /// The reads share a multi-read as far as the server allows, and the others are pipelined
    /// behind it.
    pub(crate) async fn read_part(&self, reads: &[Read]) -> Result<Vec<ReadResult>, Error> {
        let has_multi_read = self.software.kind == ServerKind::Current;
        let is_shared = |read: &&Read| has_multi_read && !matches!(read, Read::Stat(_));
        let (shared, single): (Vec<_>, Vec<_>) = reads.iter().partition(is_shared);

        let singles = try_join_all(single.into_iter().map(|read| self.read_one(read)));
        let (shared, single) = try_join(self.multi_read(&shared), singles).await?;
        if single.is_empty() {
            return Ok(shared);
        }

        let (mut shared, mut single) = (shared.into_iter(), single.into_iter());
        let results = reads.iter().filter_map(|read| match is_shared(&read) {
            true => shared.next(),
            false => single.next(),
        });
        Ok(results.collect())
    }

    /// Even a single read is first tried as a multi-read, because ZooKeeper would keep the reply to
    /// a plain one in its response cache.
    async fn multi_read(&self, reads: &[&Read]) -> Result<Vec<ReadResult>, Error> {
        if reads.is_empty() {
            return Ok(Vec::new());
        }

        let send = || async {
            let mut reader = self.client.new_multi_reader();
            for read in reads {
                match read {
                    Read::Data(path) | Read::Stat(path) => reader.add_get_data(path.as_str())?,
                    Read::Children(path, _) => reader.add_get_children(path.as_str())?,
                }
            }
            reader.commit().await
        };

        match (self.request(send).await, reads) {
            // The server's limit for the reply of a multi-read does not apply to a plain read.
            (Err(Error::BadArguments(_)), [read]) => Ok(vec![self.read_one(read).await?]),
            (results, _) => Ok(results?.into_iter().map(to_read_result).collect()),
        }
    }

    async fn read_one(&self, read: &Read) -> Result<ReadResult, Error> {
        let result = match read {
            Read::Data(path) => self
                .data(path)
                .await
                .map(|(data, stat)| ReadResult::Data(data, stat)),
            Read::Stat(path) => self
                .stat(path)
                .await
                .and_then(|stat| stat.map(ReadResult::Stat).ok_or(Error::NoNode)),
            Read::Children(path, _) => self.children(path).await.map(ReadResult::Children),
        };

        match result {
            Err(error @ (Error::NoNode | Error::NoAuth)) => Ok(ReadResult::Failed(error)),
            result => result,
        }
    }

    /// Returns the stat of a znode, or `None` if it does not exist.
    ///
    /// # Errors
    /// Since ZooKeeper 3.8.4 and 3.9.2, this fails with [`Error::NoAuth`] without READ permission
    /// (ZOOKEEPER-2590).
    pub async fn stat(&self, path: &ZnodePath) -> Result<Option<Stat>, Error> {
        Ok(self
            .request(|| self.client.check_stat(path.as_str()))
            .await?
            .map(|stat| to_stat(&stat)))
    }

    /// Returns whether a znode exists. This needs no permission.
    ///
    /// # Errors
    /// Fails only with an error of the session or the connection.
    pub async fn exists(&self, path: &ZnodePath) -> Result<bool, Error> {
        match self.stat(path).await {
            Ok(stat) => Ok(stat.is_some()),
            Err(Error::NoAuth) => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// Returns the whole data of a znode and its stat. The data is `None` for `null`, which clients
    /// distinguish from empty data.
    ///
    /// # Errors
    /// [`Error::NoNode`], or [`Error::NoAuth`] without READ permission.
    pub async fn data(&self, path: &ZnodePath) -> Result<(Option<Vec<u8>>, Stat), Error> {
        let (data, stat) = self.request(|| self.client.get_data(path.as_str())).await?;
        Ok(received_data(data, &stat))
    }

    /// Reads the data of many znodes, and returns the results in the order of the paths. Each
    /// reply is bounded, but the results of all are kept in memory.
    ///
    /// # Errors
    /// Fails with an error of the session or the connection, or with [`Error::ReplyTooLong`].
    /// [`Error::NoNode`] and [`Error::NoAuth`] are returned in the result for each path.
    pub async fn read_all(
        &self,
        paths: &[ZnodePath],
    ) -> Result<Vec<Result<(Option<Vec<u8>>, Stat), Error>>, Error> {
        let reads: Vec<_> = paths.iter().cloned().map(Read::Data).collect();
        let mut batch = self.splitter.split(&reads, ZnodeSizes::Unknown);
        while !batch.is_complete() {
            batch.read_more(|part| self.read_part(part)).await?;
        }

        Ok(batch
            .results
            .into_iter()
            .map(ReadResult::into_data)
            .collect())
    }

    /// Returns the size limit for requests, which depends on the server's version and on the
    /// chroot.
    pub fn limit(&self) -> RequestLimit {
        request_limit(self.software.kind, self.options.connect.chroot())
    }

    /// Returns the data of `/zookeeper/config`, regardless of the chroot.
    ///
    /// The result is [`Error::NoNode`] before 3.5, and empty for a standalone server. On those
    /// servers a client may have written the znode, and clients must not be able to choose the
    /// addresses that the console contacts.
    pub(crate) async fn ensemble_config(&self) -> Result<Vec<u8>, Error> {
        let (config, _) = with_timeout(self.client.get_config()).await?;

        match &*self.software {
            software if software.predates_config_znode() => Err(Error::NoNode),
            software if software.is_standalone => Ok(Vec::new()),
            _ => Ok(config),
        }
    }

    /// Returns the names of a znode's children, in no particular order.
    ///
    /// # Errors
    /// [`Error::NoNode`], or [`Error::NoAuth`] without READ permission.
    pub async fn children(&self, path: &ZnodePath) -> Result<Vec<String>, Error> {
        self.request(|| self.client.list_children(path.as_str()))
            .await
    }

    /// Like [`Self::acl_and_stat`], without the stat.
    ///
    /// # Errors
    /// [`Error::NoNode`] or [`Error::NoAuth`].
    pub async fn acl(&self, path: &ZnodePath) -> Result<Vec<AclEntry>, Error> {
        self.acl_and_stat(path).await.map(|(acl, _)| acl)
    }

    /// Returns the ACL of a znode and its stat. The stat has the ACL's version, which
    /// [`Self::set_acl`] needs.
    ///
    /// # Errors
    /// [`Error::NoNode`], or [`Error::NoAuth`] with neither READ nor ADMIN permission
    /// (ZOOKEEPER-1392).
    pub async fn acl_and_stat(&self, path: &ZnodePath) -> Result<(Vec<AclEntry>, Stat), Error> {
        let (acls, stat) = self.request(|| self.client.get_acl(path.as_str())).await?;
        Ok((acls.iter().map(to_acl_entry).collect(), to_stat(&stat)))
    }

    /// Replaces the ACL if it has this version, and returns the new stat.
    ///
    /// # Errors
    /// [`Error::NoNode`], [`Error::BadVersion`], [`Error::InvalidAcl`], or [`Error::NoAuth`]
    /// without ADMIN permission.
    pub async fn set_acl(
        &self,
        path: &ZnodePath,
        acl: &[AclEntry],
        acl_version: i32,
    ) -> Result<Stat, Error> {
        self.check_single_write(path, 0, acl)?;
        let acl: Vec<zk::Acl> = acl.iter().map(from_acl_entry).collect();
        Ok(to_stat(
            &self
                .request(|| self.client.set_acl(path.as_str(), &acl, Some(acl_version)))
                .await?,
        ))
    }

    /// Waits until the server has caught up with the leader.
    ///
    /// # Errors
    /// [`Error::ReadOnly`] if the server has no quorum.
    pub async fn sync(&self) -> Result<(), Error> {
        self.request(|| self.client.sync("/")).await
    }

    /// Replaces the data if it has this version, and returns the new stat. `None` writes `null`.
    ///
    /// # Errors
    /// [`Error::NoNode`], [`Error::BadVersion`], or [`Error::NoAuth`] without WRITE permission.
    pub async fn set_data(
        &self,
        path: &ZnodePath,
        data: Option<&[u8]>,
        version: i32,
    ) -> Result<Stat, Error> {
        self.check_single_write(path, data.map_or(0, <[u8]>::len), &[])?;
        let data = data_to_send(data);
        Ok(to_stat(
            &self
                .request(|| self.client.set_data(path.as_str(), data, Some(version)))
                .await?,
        ))
    }

    /// Creates a persistent znode with the ACL of the console's own znodes.
    ///
    /// # Errors
    /// [`Error::NodeExists`]; [`Error::NoNode`] or [`Error::NoAuth`] about the parent.
    pub async fn create(&self, path: &ZnodePath, data: &[u8]) -> Result<(), Error> {
        self.create_as(zk::CreateMode::Persistent, path, data).await
    }

    /// Creates an empty znode and its missing ancestors like [`Self::create`], unless it exists.
    ///
    /// # Errors
    /// [`Error::NoAuth`] or [`Error::QuotaExceeded`] about an ancestor.
    pub async fn create_directory(&self, directory: &ZnodePath) -> Result<(), Error> {
        let mut missing = Vec::new();
        for path in std::iter::successors(Some(directory.clone()), ZnodePath::parent) {
            if path.is_root() || self.exists(&path).await? {
                break;
            }
            missing.push(path);
        }

        for path in missing.iter().rev() {
            match self.create(path, b"").await {
                Ok(()) | Err(Error::NodeExists) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Like [`Self::create`], but creates an ephemeral znode, which is deleted when this session
    /// ends.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::create`].
    pub async fn create_ephemeral(&self, path: &ZnodePath, data: &[u8]) -> Result<(), Error> {
        self.create_as(zk::CreateMode::Ephemeral, path, data).await
    }

    async fn create_as(
        &self,
        mode: zk::CreateMode,
        path: &ZnodePath,
        data: &[u8],
    ) -> Result<(), Error> {
        let options = mode.with_acls(self.console_acl());
        self.request(|| self.client.create(path.as_str(), data, &options))
            .await
            .map(drop)
    }

    /// Deletes the znode if its data has this version. -1 matches any version.
    ///
    /// # Errors
    /// [`Error::NoNode`], [`Error::BadVersion`], [`Error::NotEmpty`], or [`Error::NoAuth`] without
    /// DELETE permission on the parent.
    pub async fn delete(&self, path: &ZnodePath, version: i32) -> Result<(), Error> {
        self.request(|| self.client.delete(path.as_str(), Some(version)))
            .await
    }

    /// Executes all writes or none. Returns the paths of the created znodes.
    ///
    /// # Errors
    /// [`CommitError::Refused`] names the first write that ZooKeeper refused. [`Error::TooLarge`]
    /// above [`Self::limit`].
    pub async fn commit(&self, writes: &[Write]) -> Result<Vec<ZnodePath>, CommitError> {
        let limit = self.limit();
        self.check_size(writes.iter().map(|write| write.size(limit)).sum())
            .map_err(CommitError::Failed)?;

        let transaction = || async {
            match self.multi_writer(writes)?.commit().await {
                Ok(results) => Ok(Ok(results)),
                Err(zk::MultiWriteError::OperationFailed { index, source }) => {
                    Ok(Err(CommitError::Refused {
                        index,
                        source: source.into(),
                    }))
                }
                Err(zk::MultiWriteError::RequestFailed { source }) => Err(source),
            }
        };

        let results = self.request(transaction).await.map_err(|error| {
            match (error, writes.iter().position(Write::needs_3_5)) {
                // ZooKeeper 3.4 fails to decode the whole request, so nothing was written.
                (Error::Marshalling, Some(index)) => CommitError::Refused {
                    index,
                    source: Error::Unsupported,
                },
                (error, _) => CommitError::Failed(error),
            }
        })??;

        let created = results.into_iter().filter_map(|result| match result {
            zk::MultiWriteResult::Create { path, .. } => ZnodePath::parse(&path).ok(),
            _ => None,
        });
        Ok(created.collect())
    }

    fn multi_writer(&self, writes: &[Write]) -> Result<zk::MultiWriter<'_>, zk::Error> {
        let mut writer = self.client.new_multi_writer();
        for write in writes {
            match write {
                Write::Check(path, version) => writer.add_check_version(path.as_str(), *version),
                Write::Delete(path, version) => writer.add_delete(path.as_str(), Some(*version)),
                Write::Data(path, version, data) => writer.add_set_data(
                    path.as_str(),
                    data_to_send(data.as_deref()),
                    Some(*version),
                ),
                Write::Create {
                    path,
                    data,
                    acl,
                    mode,
                } => {
                    let acls: Option<Vec<zk::Acl>> = acl
                        .as_ref()
                        .map(|entries| entries.iter().map(from_acl_entry).collect());
                    let acls = acls.as_deref().map_or(self.console_acl(), zk::Acls::new);
                    let data = data_to_send(data.as_deref());
                    writer.add_create(path.as_str(), data, &create_options(*mode, acls))
                }
            }?;
        }

        Ok(writer)
    }

    /// Checks the size of a single write, but only for servers before 3.6. Newer servers get no
    /// limit here, because they may have larger znodes if `jute.maxbuffer` was raised.
    fn check_single_write(
        &self,
        path: &ZnodePath,
        data_len: usize,
        acl: &[AclEntry],
    ) -> Result<(), Error> {
        if self.software.kind != ServerKind::Old {
            return Ok(());
        }
        self.check_size(self.limit().write_bytes(path, data_len, acl))
    }

    fn check_size(&self, bytes: usize) -> Result<(), Error> {
        if bytes > self.limit().max_bytes {
            return Err(Error::TooLarge(bytes));
        }
        Ok(())
    }

    /// Sends a request. Retrying is safe for writes too, because the server drops a throttled
    /// request before it executes it.
    async fn request<T, F>(&self, send: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, zk::Error>>,
    {
        let start = Instant::now();
        loop {
            let may_retry = self.purpose == Purpose::Writing && start.elapsed() < THROTTLE_TIMEOUT;
            match with_timeout(send()).await {
                Err(error) if may_retry && error.reaction() == Reaction::Retry => {}
                result => return result,
            }
            tokio::time::sleep(THROTTLE_PAUSE).await;
        }
    }

    /// Returns the ACL for the console's own znodes. Without credentials it is open to everyone,
    /// because ZooKeeper cannot then tell the console from other clients.
    fn console_acl(&self) -> zk::Acls<'static> {
        if self.options.credentials.is_some() {
            zk::Acls::new(&CONSOLE_ACL)
        } else {
            zk::Acls::anyone_all()
        }
    }
}

impl ChildWatch {
    /// Waits until the watch fires or the session ends.
    pub(crate) async fn fired(self) {
        self.0.changed().await;
    }
}

impl Watch {
    pub(crate) async fn next(&mut self) -> WatchEvent {
        let event = self.watcher.changed().await;
        let kind = match event.event_type {
            zk::EventType::NodeCreated => EventKind::Created,
            zk::EventType::NodeDeleted => EventKind::Deleted,
            zk::EventType::NodeDataChanged => EventKind::DataChanged,
            // The client panics if another event is requested after this one.
            _ if event.session_state.is_terminated() => return WatchEvent::Ended,
            _ => return WatchEvent::ConnectionChanged,
        };

        let previous_zxid = self.relay.backlog.release();
        match ZnodePath::parse(&event.path) {
            Ok(path) => {
                let zxid = (event.zxid != zk::WatchedEvent::NO_ZXID).then_some(Zxid(event.zxid));
                WatchEvent::Znode(ZnodeEvent {
                    kind,
                    path,
                    zxid,
                    previous_zxid,
                })
            }
            Err(_) => WatchEvent::InvalidPath(event.path),
        }
    }
}

async fn with_timeout<T>(request: impl Future<Output = Result<T, zk::Error>>) -> Result<T, Error> {
    Ok(timeout(REQUEST_TIMEOUT, request)
        .await
        .map_err(|_| Error::NoAnswer)??)
}

fn data_to_send(data: Option<&[u8]>) -> &[u8] {
    data.unwrap_or(NULL_DATA.as_bytes())
}

/// Converts the data and the stat of a reply. The data becomes `None` if the stat has a negative
/// length, which is how the relay marks `null`.
fn received_data(data: Vec<u8>, stat: &zk::Stat) -> (Option<Vec<u8>>, Stat) {
    let mut stat = to_stat(stat);
    let is_null = stat.data_length < 0;
    stat.data_length = stat.data_length.max(0);
    ((!is_null).then_some(data), stat)
}

fn create_options(mode: CreateMode, acls: zk::Acls<'_>) -> zk::CreateOptions<'_> {
    match mode {
        CreateMode::Persistent => zk::CreateMode::Persistent.with_acls(acls),
        CreateMode::Sequential => zk::CreateMode::PersistentSequential.with_acls(acls),
        CreateMode::Container => zk::CreateMode::Container.with_acls(acls),
        CreateMode::Ttl(ms) => zk::CreateMode::Persistent
            .with_acls(acls)
            .with_ttl(Duration::from_millis(ms)),
    }
}

/// Works out why a login was refused. The error code does not tell, because the server uses the
/// same codes for all refused logins (observed with 3.9.6).
fn explain_failed_login(credentials: Option<&Credentials>, relay: &RelayState) -> Error {
    // DIGEST-MD5 sends the proof of the password only in its second request. If the first request
    // was refused, the password has not been checked.
    let is_first_reply = relay.replies.load(Ordering::Relaxed) == 1;

    match credentials {
        None => Error::LoginRequired,
        Some(Credentials::DigestMd5 { .. }) if is_first_reply => Error::DigestMd5Disabled,
        Some(_) => Error::AuthFailed,
    }
}

fn to_read_result(answer: zk::MultiReadResult) -> ReadResult {
    match answer {
        zk::MultiReadResult::Data { data, stat } => {
            let (data, stat) = received_data(data, &stat);
            ReadResult::Data(data, stat)
        }
        zk::MultiReadResult::Children { children } => ReadResult::Children(children),
        zk::MultiReadResult::Error { err } => ReadResult::Failed(err.into()),
        _ => ReadResult::Failed(Error::Unsupported),
    }
}

fn to_stat(stat: &zk::Stat) -> Stat {
    Stat {
        czxid: Zxid(stat.czxid),
        mzxid: Zxid(stat.mzxid),
        ctime: Timestamp(stat.ctime),
        mtime: Timestamp(stat.mtime),
        version: stat.version,
        cversion: stat.cversion,
        aversion: stat.aversion,
        ephemeral_owner: stat.ephemeral_owner,
        data_length: stat.data_length,
        num_children: stat.num_children,
        pzxid: Zxid(stat.pzxid),
    }
}

fn to_acl_entry(acl: &zk::Acl) -> AclEntry {
    let granted = PERMISSIONS
        .iter()
        .filter(|(permission, _)| acl.permission().has(*permission));
    AclEntry {
        scheme: acl.scheme().to_owned(),
        id: acl.id().to_owned(),
        permissions: granted.map(|(_, bit)| bit).sum(),
    }
}

fn from_acl_entry(entry: &AclEntry) -> zk::Acl {
    let permission = PERMISSIONS
        .into_iter()
        .filter(|(_, bit)| entry.permissions & bit != 0)
        .fold(zk::Permission::NONE, |sum, (permission, _)| {
            sum | permission
        });
    zk::Acl::new(permission, zk::AuthId::new(&entry.scheme, &entry.id))
}
