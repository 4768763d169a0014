//! The kinds of children that recipes create. They are recognised by their names.
//!
//! In the names below, `<seq>` is the sequence number that ZooKeeper appends. A Curator item is
//! *framed* if its data is wrapped in the format of Curator's `ItemSerializer`.

use zooscope_protocol::{LockMode, SessionId};

use crate::tree::{Name, Znode};

/// The naming scheme of the members of a recipe. Members are ephemeral unless the variant says
/// otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum MemberKind {
    /// `<32 hex>__lock__<seq>` and `<32 hex>__rlock__<seq>`, used by kazoo.
    KazooLock,
    /// `<32 hex>`: kazoo semaphore leases and double barriers.
    KazooLease,
    /// `entry-<3 digits>-<seq>`, persistent, used by kazoo's queues.
    KazooEntry,
    /// A consumer's claim on a kazoo entry. It has the name of the entry.
    KazooTaken,
    /// `_c_<uuid>-lock-<seq>`, used by Curator.
    CuratorLock,
    /// `_c_<uuid>-__READ__<seq>` and `_c_<uuid>-__WRIT__<seq>`, used by Curator.
    CuratorReadWrite,
    /// `_c_<uuid>-latch-<seq>`, used by Curator.
    CuratorLatch,
    /// `_c_<uuid>-lease-<seq>`, used by Curator.
    CuratorLease,
    /// `queue-<seq>` with or without an id, a time or a priority, persistent and framed, used by
    /// Curator.
    CuratorItem,
    /// `queue-<seq><seq>` and longer, persistent and framed: a Curator consumer returned an item,
    /// and its old name became the prefix of the new one.
    CuratorGrown,
    /// A claim in the lock path of a Curator queue. It has the name of its item.
    CuratorItemLock,
    /// `qn-<seq>`, persistent, used by Curator and ZooKeeper's own recipes.
    SimpleItem,
    /// `qnr-<seq>`, used by Solr: the response to a request.
    SolrResponse,
    /// `_c_<32 hex>-lock-<seq>`, used by go-zookeeper.
    GoLock,
    /// `x-<session in decimal>-<seq>`, with the data `12 34`, used by ZooKeeper's Java recipes.
    ApacheLock,
    /// `n_<seq>`, used by ZooKeeper's Java recipes.
    ApacheCandidate,
    /// `x-<session in hex>-<seq>`, used by ZooKeeper's C recipes.
    NativeLock,
    /// `n-<seq>`, `lock-<seq>` and `<anything>-lock-<seq>`, used by zookeeper-client (Rust) among
    /// others.
    ClientLock,
    /// `<32 hex>__party__`, used by kazoo.
    KazooParty,
    /// `<32 hex>-<identifier>`, with the identifier as its data, used by kazoo.
    KazooShallow,
    /// `<uuid>`: a member of a Curator double barrier.
    CuratorParticipant,
    /// `lock-<32 hex>-<seq>`, used by aiozk.
    AiozkLock,
    /// `read-<32 hex>-<seq>` and `write-<32 hex>-<seq>`, used by aiozk.
    AiozkReadWrite,
    /// `candidate-<32 hex>-<seq>`, used by aiozk.
    AiozkCandidate,
    /// `lease-<32 hex>-<seq>`, used by aiozk.
    AiozkLease,
    /// `worker-<32 hex>-<seq>`, used by aiozk's double barrier.
    AiozkWorker,
    /// `<any other label>-<32 hex>-<seq>`, used by aiozk's party.
    AiozkMember,
    /// `latch-<id>-<seq>`, used by the `zookeeper` crate.
    CrateLatch,
    /// `ex<seq>` and `sh<seq>`, used by zk (Ruby).
    RubyLock,
    /// `sem<seq>`, used by zk (Ruby).
    RubySemaphore,
    /// `ballot<seq>`, used by zk (Ruby).
    RubyBallot,
    /// `message<seq>`, persistent, used by zk (Ruby).
    RubyMessage,
    /// `<session in decimal>-<node>-n_<seq>`, used by Solr.
    SolrCandidate,
    /// `queue-<seq>`, persistent, whose data begins with a format version, used by ClickHouse.
    ClickhouseEntry,
    /// `query-<seq>`, persistent, whose data begins with a version, used by ClickHouse.
    ClickhouseQuery,
    /// `leader_election-<seq>`, used by ClickHouse.
    ClickhouseCandidate,
    /// `LOCK-SHARED-<seq>` and the like, used by Hive.
    HiveLock,
    /// `read-<seq>` and `write-<seq>`, used by HBase and the lock in ZooKeeper's documentation.
    SharedLock,
    /// `info_<seq>` and `json.info_<seq>`, used by Mesos.
    MesosMaster,
    /// `V_<seq>`, used by BookKeeper.
    BookkeeperVote,
    /// `urL<id of a ledger>`, used by BookKeeper.
    LedgerLock,
    /// `zlock#<uuid>#<seq>`, used by Accumulo.
    AccumuloLock,
    /// `flock#<seq>`, persistent, with `READ:` or `WRITE:` and a transaction as data, used by
    /// Accumulo.
    AccumuloTableLock,
    /// `R_<seq>` and `W_<seq>`, used by Solr.
    SolrLock,
    /// `<uuid>_<seq>`, used by the `zookeeper-async` crate.
    UuidLock,
    /// `job<seq>`, persistent, with JSON that has a `uuid`, used by TaskFlow.
    TaskflowJob,
    /// The name of a numbered sibling with a suffix, such as TaskFlow's `job<seq>.lock`: a consumer
    /// has claimed that item.
    ItemClaim,
    /// `<32 hex>`, persistent, with JSON that has a `precedence`, used by Zuul: a build or a merge
    /// job.
    ZuulRequest,
    /// `q<seq>`, persistent, with JSON that has `event_data`, used by Zuul.
    ZuulEvent,
    /// `<host name><seq>`, with JSON that has a `model_api`, used by Zuul and Nodepool: a process.
    ZuulComponent,
    /// `<3 digits>-<seq>`, persistent or ephemeral, with JSON that has `node_types`, used by
    /// Nodepool.
    NodepoolRequest,
    /// `<seq>` alone, ephemeral, used by Vitess among others.
    BareLock,
    /// Any other ephemeral znode whose name ends with a number.
    Sequential,
    /// Any other persistent znode whose name ends with a number. This includes txzookeeper's
    /// `entry-<seq>`, which each producer may also make ephemeral.
    NumberedItem,
    /// A persistent znode whose name ends in `lock`, and which has never had children.
    LockZnode,
    /// Any other ephemeral znode, with no number in its name.
    Ephemeral,
    /// `letter-<8 digits of a hash>-<the item's czxid, 19 digits>`, persistent, created by this
    /// console.
    DeadLetter,
    /// Contenders of a declared recipe.
    DeclaredMember,
    /// Items of a declared queue.
    DeclaredItem,
    /// Items of a declared priority queue.
    DeclaredPriorityItem,
}

/// The name format of a Curator item.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ItemNameShape {
    Plain,
    Id,
    /// The name contains a time in this century, before which consumers do not take the item.
    Delay,
    /// The name contains a hexadecimal field that is either an id or a time in another century.
    Hex,
    /// The name contains a field with the length of a time in this century, but the field is more
    /// likely an id.
    LikelyId,
    Priority,
}

/// The position of a member among the members of its kind. Positions are compared field by field.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    /// The sort key that is compared before the sequence number: a priority, a time in
    /// milliseconds, a czxid, or 0.
    pub(crate) primary: i64,
    pub(crate) sequence: i32,
    /// The member's mode. A writer sorts before a reader with the same number.
    pub(crate) mode: LockMode,
    pub(crate) name: Name,
}

/// A child of a known kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClassifiedChild {
    pub(crate) kind: MemberKind,
    pub(crate) shape: ItemNameShape,
    pub(crate) position: Position,
    pub(crate) session: Option<SessionId>,
    /// Whether the znode is known to be persistent. This is false if its lifetime is unknown.
    pub(crate) is_persistent: bool,
}

impl MemberKind {
    /// The kinds of names under which a process may register itself. One directory can have several
    /// of these kinds, because an id may happen to end in ten digits.
    pub(crate) const REGISTRATIONS: [Self; 9] = [
        Self::Ephemeral,
        Self::Sequential,
        Self::BareLock,
        Self::ClientLock,
        Self::UuidLock,
        Self::KazooLease,
        Self::CuratorParticipant,
        Self::AiozkWorker,
        Self::AiozkMember,
    ];

    /// Whether members of this kind contend, so that it matters which session owns them.
    pub(crate) fn contends(self) -> bool {
        !matches!(
            self,
            Self::KazooEntry
                | Self::KazooTaken
                | Self::CuratorItem
                | Self::CuratorGrown
                | Self::CuratorItemLock
                | Self::SimpleItem
                | Self::SolrResponse
                | Self::RubyMessage
                | Self::ClickhouseEntry
                | Self::ClickhouseQuery
                | Self::TaskflowJob
                | Self::ItemClaim
                | Self::NumberedItem
                | Self::LockZnode
                | Self::ZuulRequest
                | Self::ZuulEvent
                | Self::NodepoolRequest
                | Self::DeadLetter
                | Self::DeclaredItem
                | Self::DeclaredPriorityItem
        )
    }

    /// Whether the order of the members can differ from their creation order.
    pub(crate) fn has_priorities(self) -> bool {
        matches!(
            self,
            Self::KazooEntry
                | Self::CuratorItem
                | Self::DeclaredPriorityItem
                | Self::ZuulRequest
                | Self::NodepoolRequest
        )
    }

    /// Returns the name of the sibling directory in which consumers lock items of this kind. Each
    /// lock there is a kazoo lock with the name of its item.
    pub(crate) fn item_locks(self) -> Option<&'static str> {
        match self {
            Self::ZuulRequest => Some("locks"),
            Self::NodepoolRequest => Some("requests-lock"),
            _ => None,
        }
    }

    /// Whether the application decides if and where consumers claim such items.
    pub(crate) fn may_be_claimed_anywhere(self) -> bool {
        matches!(
            self,
            Self::CuratorItem
                | Self::NumberedItem
                | Self::Sequential
                | Self::DeclaredItem
                | Self::DeclaredPriorityItem
        )
    }

    pub(crate) fn is_declared(self) -> bool {
        matches!(
            self,
            Self::DeclaredMember | Self::DeclaredItem | Self::DeclaredPriorityItem
        )
    }

    /// Whether each waiter is known to set a data or exists watch on its predecessor. This was
    /// either observed, or read in the library's source.
    pub(crate) fn watches_predecessor(self) -> bool {
        matches!(
            self,
            Self::KazooLock
                | Self::CuratorLock
                | Self::CuratorReadWrite
                | Self::CuratorLatch
                | Self::GoLock
                | Self::ApacheLock
                | Self::NativeLock
                | Self::AiozkLock
                | Self::AiozkReadWrite
                | Self::AiozkCandidate
                | Self::SolrCandidate
                | Self::ClickhouseCandidate
        )
    }

    /// Whether ZooKeeper numbers the members. If not, they are in the order of their creation.
    pub(crate) fn is_numbered(self) -> bool {
        !matches!(
            self,
            Self::KazooLease
                | Self::KazooParty
                | Self::KazooShallow
                | Self::CuratorParticipant
                | Self::LedgerLock
                | Self::LockZnode
                | Self::ZuulRequest
                | Self::ZuulComponent
                | Self::DeadLetter
                | Self::Ephemeral
        )
    }

    /// Whether other directories are expected beside the members, such as the partitions of a
    /// table.
    pub(crate) fn allows_subdirectories(self) -> bool {
        matches!(self, Self::HiveLock | Self::MesosMaster)
    }

    /// Checks the type of a znode with the [companion's name](Self::companion_name). A leader's
    /// acknowledgement is ephemeral; a barrier's signal is persistent.
    pub(crate) fn is_companion(self, znode: &Znode) -> bool {
        znode.is_ephemeral() == (self == Self::RubyBallot)
    }

    /// The kind of the claims that a recipe creates beside its items while they are processed.
    pub(crate) fn claim_kind(self) -> Option<Self> {
        match self {
            Self::SimpleItem => Some(Self::SolrResponse),
            Self::TaskflowJob
            | Self::NumberedItem
            | Self::Sequential
            | Self::DeclaredItem
            | Self::DeclaredPriorityItem => Some(Self::ItemClaim),
            _ => None,
        }
    }

    /// The name of the *companion*: a child with a fixed name that the recipe creates beside its
    /// members, such as the znode that opens a barrier.
    pub(crate) fn companion_name(self) -> Option<&'static str> {
        match self {
            Self::RubyBallot => Some("leader_ack"),
            Self::AiozkWorker => Some("sentinel"),
            Self::KazooLease | Self::CuratorParticipant => Some("ready"),
            // tooz keeps the election of a group in the group's directory.
            Self::Ephemeral => Some("leader"),
            _ => None,
        }
    }
}
