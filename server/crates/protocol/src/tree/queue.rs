//! Queues and their items.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::FindingCode;
use crate::fact::limit::TimeLimit;
use crate::fact::protection::Protection;
use crate::fact::{Statement, counted};
use crate::finding::HarmLevel;
use crate::text::duration::{format_duration_seconds, format_usual_claim};
use crate::tree::location::Location;
use crate::zookeeper::kind::QueueKind;
use crate::zookeeper::path_pattern::DEAD_LETTER_SUFFIX;
use crate::{
    Bytes, Confidence, Finding, Member, RecipeNames, SessionId, Target, Timestamp, ZnodePath, Zxid,
};

#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Queue {
    /// The directory by which producers and consumers know the queue.
    pub path: ZnodePath,
    /// The order of its items.
    pub kind: QueueKind,
    /// The libraries that create such queues.
    pub recipe: RecipeNames,
    /// The application that owns the queue, such as `ClickHouse`.
    pub application: Option<String>,
    /// How certain the recognition is.
    pub confidence: Confidence,
    /// How the queue is doing. `None` for dead letters, and in the recordings of older versions.
    pub state: Option<QueueState>,
    /// The estimated number of minutes until the queue is empty. Set only while the backlog shrinks
    /// by more than chance explains.
    pub empty_in_minutes: Option<u64>,
    /// The time from one batch to the next, while the queue's `state` is `draining_in_batches`.
    pub batch_interval_ms: Option<u64>,
    /// The median duration of the recent claims. `None` while too few claims are known.
    pub usual_claim_ms: Option<u32>,
    /// The number of items, including taken ones.
    pub depth: u32,
    /// The number of items that consumers have taken and not finished. `None` if consumers delete
    /// an item before they process it.
    pub in_flight: Option<u32>,
    /// When the oldest item was created.
    pub oldest: Option<Timestamp>,
    /// New items per second over the last minute. `None` before there are two samples.
    pub in_rate: Option<f64>,
    /// Removed items per second over the last minute.
    pub out_rate: Option<f64>,
    /// The time since which no item has left although an item is due. `None` for the first ten
    /// seconds (by default), and for dead letters.
    pub stalled_since: Option<Timestamp>,
    /// The time limit for the oldest claim, or for a claim that would begin now. `None` if claims
    /// are not visible or not checked.
    pub claim_limit: Option<TimeLimit>,
    /// How long the queue may go without an item leaving while an item is due. `None` if such a
    /// pause never causes a warning.
    pub pause_limit: Option<TimeLimit>,
    /// The number of sessions that had an item in the last minute, without those that are known to
    /// have ended. `None` if the recipe does not show it.
    pub consumers: Option<u32>,
    /// Up to 60 depths at equal intervals, the newest last. The interval grows from one second to
    /// four.
    pub trend: Vec<u32>,
    /// Set only in the past, if the figures are more than ten seconds older than the requested
    /// moment. They are then those of this time.
    pub as_of: Option<Timestamp>,
    /// Why actions on the queue are disabled.
    pub protection: Option<Box<Statement<Protection>>>,
    pub findings: Vec<Finding>,
}

/// How a queue is doing, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum QueueState {
    /// A consumer keeps an item for too long, or the first item stays while others leave.
    Stuck,
    /// Consumers take and return one item again and again.
    PoisonItem,
    /// Items are due, but none has left for too long.
    Stopped,
    /// Items leave, but more arrive.
    FallingBehind,
    /// The queue has more items, or a longer wait, than its setting allows. Or it has more items
    /// than Java clients can list.
    OverLimit,
    /// The backlog is shrinking.
    CatchingUp,
    /// Items wait, and then leave together.
    DrainingInBatches,
    /// Items leave as fast as they arrive.
    KeepingUp,
    /// The queue's items are not due yet.
    Scheduled,
    /// The queue has items, but the console has seen too little to judge it.
    NotKnownYet,
    /// The queue has no items, and no item has left recently.
    Empty,
}

impl QueueState {
    /// Returns the name of the state for screens, reports and the command line.
    pub fn label(self) -> &'static str {
        match self {
            Self::Stuck => "Stuck",
            Self::PoisonItem => "Poison item",
            Self::Stopped => "Stopped",
            Self::FallingBehind => "Falling behind",
            Self::OverLimit => "Over its limit",
            Self::CatchingUp => "Catching up",
            Self::DrainingInBatches => "Draining in batches",
            Self::KeepingUp => "Keeping up",
            Self::Scheduled => "Scheduled",
            Self::NotKnownYet => "Not known yet",
            Self::Empty => "Empty",
        }
    }
}

/// One item of a queue.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Item {
    /// The path of its znode.
    pub path: ZnodePath,
    /// The name of its znode.
    pub name: String,
    /// A sort key: comparing it byte by byte gives the order of the queue.
    pub rank: String,
    /// The sequence number of the znode, if the recipe uses sequential znodes.
    pub sequence: Option<i32>,
    /// The item's priority, if the queue has priorities. The lowest number is taken first.
    pub priority: Option<i64>,
    /// In a delay queue, the time before which no consumer takes the item.
    pub not_before: Option<Timestamp>,
    /// How often consumers have taken the item, including a claim that still exists. `None` if the
    /// console does not know it.
    pub attempts: Option<u32>,
    /// The size of its data in bytes.
    pub size: u32,
    pub created: Timestamp,
    /// The session of the consumer that has taken it.
    pub taken_by: Option<SessionId>,
    /// The name of the consumer that has taken the item, from the claim or from other znodes of its
    /// session. If that name is only an address, the name of the pod or host is used instead.
    pub owner: Option<String>,
    /// The pod or host of the item's consumer, if a look-up has found one.
    pub location: Option<Box<Location>>,
    /// The address of the item's consumer, if a server reported it.
    pub client: Option<String>,
    /// The first bytes of its data, without the recipe's framing.
    pub preview: Bytes,
    /// The number of messages, if the znode has several and its data is not masked. The depth and
    /// the rates count such a znode once.
    pub messages: Option<MessageCount>,
    /// The transaction that created the item.
    pub czxid: Zxid,
    /// The data version of the item's znode.
    pub version: i32,
    /// Where a dead letter came from, and why it was moved.
    pub dead_letter_origin: Option<DeadLetterOrigin>,
    /// The age of the item in milliseconds. Only HTTP answers have this field, because the stream's
    /// postcard encoding cannot omit fields.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub age_ms: Option<u64>,
}

impl From<&Item> for Target {
    fn from(
        Item {
            path,
            czxid,
            version,
            ..
        }: &Item,
    ) -> Self {
        Self {
            path: path.clone(),
            czxid: *czxid,
            version: *version,
            session: None,
        }
    }
}

/// A taken item with its consumer.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Claim {
    /// The consumer's claim znode, in the same form as the holder of a lock. Its `created` is when
    /// the item was taken.
    pub consumer: Member,
    pub item_name: String,
    /// The claimed item. `None` in a recording, which has no items.
    pub item: Option<Item>,
}

impl Claim {
    /// Compares two claims so that the oldest comes first.
    pub fn order(&self, other: &Self) -> Ordering {
        let (own, other) = (&self.consumer, &other.consumer);
        (own.created, &own.path).cmp(&(other.created, &other.path))
    }
}

/// The number of messages in one znode, as Curator's `putMulti` writes them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MessageCount {
    /// The number of messages, which is at least 2.
    pub count: u32,
    /// False if there may be more, because the console has only the beginning of the data.
    pub is_exact: bool,
}

impl MessageCount {
    /// Counts the messages in a znode. `data` is the beginning of its data, and `size` the whole
    /// length. Returns `None` unless there are several messages.
    ///
    /// The function hops from one message header to the next. The count is exact if the hops reach
    /// the end marker, and a lower bound if `data` is cut off before that.
    pub fn of(data: &[u8], size: usize) -> Option<Self> {
        // After the four bytes of `CURATOR_FRAME`, each message has a header: the byte 1, and its
        // length in four bytes. The byte 2 follows the last message.
        const HEADER_BYTES: usize = 5;

        if !data.starts_with(&Item::CURATOR_FRAME) {
            return None;
        }

        let mut offset = Item::CURATOR_FRAME.len();
        let mut count = 0;
        while let Some([1, rest @ ..]) = data.get(offset..)
            && let Some(length) = rest.first_chunk::<4>()
        {
            let length = u32::from_be_bytes(*length) as usize;
            offset = (offset + HEADER_BYTES).saturating_add(length);
            count += 1;
        }

        let remaining = size.saturating_sub(offset);
        // The byte after the last counted message shows whether more follow. If `data` ends before
        // it, the count is exact only if the znode has room for nothing but the end marker.
        let is_exact = match data.get(offset) {
            None => remaining == 1,
            Some(1) => false,
            Some(2) => true,
            Some(_) => return None,
        };
        // The size shows that another message follows, although its header is cut off.
        count += u32::from(!is_exact && remaining > HEADER_BYTES);

        (count > 1).then_some(Self { count, is_exact })
    }
}

impl fmt::Display for MessageCount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bound = if self.is_exact { "" } else { "at least " };
        write!(f, "{bound}{} messages", self.count)
    }
}

/// Where a dead letter came from: the JSON in the znode `origin` below it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DeadLetterOrigin {
    /// The queue to which the item belonged.
    pub queue: ZnodePath,
    /// The former path of the item.
    pub origin: ZnodePath,
    /// The path at which the item is created when it returns to its queue. ZooKeeper appends the
    /// sequence number.
    pub prefix: ZnodePath,
    /// The transaction that created the item.
    pub czxid: Zxid,
    /// When the item was created.
    pub created: Timestamp,
    /// When the item was moved to the dead letters.
    pub at: Timestamp,
    /// The user who moved the item.
    pub by: String,
    /// The reason that was given.
    pub reason: String,
    /// The entry of the audit log.
    pub audit_id: String,
}

/// How a list of queues is sorted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum QueueSort {
    /// Queues with a problem come first, the worst first, and the rest are sorted by their state.
    #[default]
    Worst,
    /// The queue with the oldest item comes first.
    Oldest,
    /// The queue with the most items comes first.
    Depth,
    Path,
}

impl DeadLetterOrigin {
    /// The name of the znode that stores the origin.
    pub const ZNODE_NAME: &str = "origin";
    /// The dead-letter directory has the queue's name with this suffix.
    pub const DIRECTORY_SUFFIX: &str = DEAD_LETTER_SUFFIX;
}

impl Item {
    /// The maximum length of `preview`.
    pub const PREVIEW_BYTES: usize = 256;

    /// The first bytes of an item in a Curator queue.
    pub const CURATOR_FRAME: [u8; 4] = [0, 1, 0, 1];

    /// Strips the framing from the data of a Curator queue item. If several items share the znode,
    /// returns the first. Returns `None` for data in any other format.
    pub fn without_curator_frame(data: &[u8]) -> Option<&[u8]> {
        let (length, rest) = data
            .strip_prefix(&Self::CURATOR_FRAME)?
            .strip_prefix(&[1])?
            .split_first_chunk::<4>()?;
        let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
        Some(&rest[..rest.len().min(length)])
    }

    /// Sets `age_ms` as of the time `now`, for an HTTP answer.
    #[must_use]
    pub fn with_age(self, now: Timestamp) -> Self {
        Self {
            age_ms: Some(self.created.millis_until(now)),
            ..self
        }
    }

    /// The order in which consumers take items.
    pub fn order(&self, other: &Self) -> Ordering {
        (&self.rank, &self.name).cmp(&(&other.rank, &other.name))
    }

    /// False if ZooKeeper withholds the stat of its znode; see [`Stat`](crate::Stat).
    pub fn has_stat(&self) -> bool {
        self.version != crate::Stat::UNKNOWN_VERSION
    }
}

impl Queue {
    /// Returns the items that the queue's findings name, each with the code of one such finding.
    pub fn suspect_items(&self) -> BTreeMap<&ZnodePath, FindingCode> {
        use FindingCode::{ConsumerDisconnected, PoisonLoop, StuckHead, TakenLong};

        // If several findings name the same item, the code that comes last in this list wins.
        [StuckHead, ConsumerDisconnected, PoisonLoop, TakenLong]
            .into_iter()
            .flat_map(|code| {
                self.findings
                    .iter()
                    .filter(move |finding| finding.code() == code)
            })
            .filter_map(|finding| Some((finding.members.first()?, finding.code())))
            .collect()
    }

    /// Returns the line that is shown below the queue's state, such as `Empty in about 4 minutes`.
    pub fn state_detail(&self) -> Option<String> {
        Some(match (self.empty_in_minutes, self.batch_interval_ms) {
            (Some(0), _) => "Empty in under a minute".to_owned(),
            (Some(minutes @ 1..120), _) => format!("Empty in about {}", counted(minutes, "minute")),
            (Some(minutes), _) => format!(
                "Empty in about {}",
                counted(minutes.saturating_add(30) / 60, "hour")
            ),
            (None, Some(millis)) => format!("About every {}", format_duration_seconds(millis)),
            (None, None) => format!(
                "An item typically takes {}",
                format_usual_claim(self.usual_claim_ms?)
            ),
        })
    }

    /// Returns whether any finding of the queue is serious enough to count as a problem.
    pub fn has_problem(&self) -> bool {
        self.findings
            .iter()
            .any(|finding| HarmLevel::of(finding).is_problem())
    }

    /// Returns the position of the queue's state in a list sorted with the worst state first.
    ///
    /// A queue that has only grown so far has the state `NotKnownYet`, because its consumers may
    /// yet take all items in one batch. Once it has `MIN_DEPTH` items, it is nevertheless sorted
    /// among the queues that fall behind.
    fn state_rank(&self) -> i64 {
        const MIN_DEPTH: u32 = 20;

        let is_filling = self.depth >= MIN_DEPTH && self.in_rate > self.out_rate;
        match self.state {
            Some(QueueState::NotKnownYet) if is_filling => QueueState::FallingBehind as i64,
            Some(state) => state as i64,
            None => QueueState::Empty as i64 + 1,
        }
    }

    /// The order of two queues in a list. Ties are broken by path.
    pub fn order(&self, other: &Self, sort: QueueSort) -> Ordering {
        (self.sort_key(sort), &self.path).cmp(&(other.sort_key(sort), &other.path))
    }

    /// The ascending sort key. Queues with equal keys are sorted by path.
    pub fn sort_key(&self, sort: QueueSort) -> [i64; 3] {
        match sort {
            QueueSort::Worst => {
                let worst = self.findings.iter().map(HarmLevel::of).max();
                [worst.unwrap_or_default().rank(), self.state_rank(), 0]
            }
            QueueSort::Oldest => [self.oldest.map_or(i64::MAX, |time| time.0), 0, 0],
            QueueSort::Depth => [-i64::from(self.depth), 0, 0],
            QueueSort::Path => [0; 3],
        }
    }
}
