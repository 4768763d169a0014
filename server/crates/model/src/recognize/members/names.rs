//! Classifies znodes by their names. If two applications use the same names, the first bytes of the
//! data decide.
//!
//! A znode that the console may not read has no data, and often no stat. Its name alone decides
//! then.

use std::net::IpAddr;

use zooscope_protocol::{Item, LockMode, SessionId, Timestamp, ZnodePath};

use super::sequence;
use super::{ClassifiedChild, ItemNameShape, MemberKind, Position, is_claim_directory};
use crate::tree::{Name, Znode};

mod dead_letter;
mod zuul;

pub(crate) use zuul::{REQUESTS, request_kind, request_priority};

/// A claim beside its item has the item's name and one of these suffixes. TaskFlow uses the first,
/// txzookeeper the second.
pub(crate) const CLAIM_SUFFIXES: [&str; 9] = [
    ".lock",
    "-processing",
    ".processing",
    "-lock",
    "_lock",
    "-claim",
    ".claim",
    "_claim",
    "_processing",
];

/// The name of the item beside a claim with this name.
pub(crate) fn claimed_item(claim: &str) -> Option<&str> {
    CLAIM_SUFFIXES
        .iter()
        .find_map(|suffix| claim.strip_suffix(suffix))
}

/// A number in this range can be the time of an item in a delay queue: the years 2001 to 2100, in
/// milliseconds.
pub(crate) const DELAY_QUEUE_TIMES: std::ops::Range<i64> = 978_307_200_000..4_133_980_800_000;

pub(crate) const DEAD_LETTER_PREFIX: &str = "letter-";

/// Classifies a child by its name. `None` if no recipe uses such names.
pub(super) fn classify(
    directory: &ZnodePath,
    name: &Name,
    znode: &Znode,
) -> Option<ClassifiedChild> {
    let last = *name.as_bytes().last()?;
    let child = NamedZnode {
        directory,
        name,
        znode,
        session: znode.stat().owner(),
    };

    // The name of a persistent member ends with a digit, or consists of 32 hexadecimal digits, as
    // for kazoo's semaphore leases. Most znodes have neither form. For those, only check whether
    // the znode is a lock by itself.
    if znode.is_persistent() && !last.is_ascii_digit() && name.as_bytes().len() != 32 {
        return child.lock_znode();
    }
    if let Some(member) = child.zuul_member() {
        return Some(member);
    }

    match name.as_bytes()[0] {
        // Other names with a guid belong to Curator's `PersistentNode`, which can only register a
        // process.
        b'_' if name.starts_with("_c_") => {
            return child.protected().or_else(|| child.registration());
        }
        b'e' if name.starts_with("entry-") => child.kazoo_entry(),
        b'q' => child.queue_item(),
        b'l' if name.starts_with(DEAD_LETTER_PREFIX) => child.dead_letter(),
        _ => None,
    }
    .or_else(|| child.kazoo())
    .or_else(|| {
        if last.is_ascii_digit() {
            child.numbered()
        } else {
            None
        }
    })
    .or_else(|| child.unnumbered())
}

struct NamedZnode<'a> {
    directory: &'a ZnodePath,
    name: &'a Name,
    znode: &'a Znode,
    session: Option<SessionId>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Lifetime {
    Ephemeral,
    Persistent,
    Any,
}

/// The names that are a constant prefix and a number.
const KNOWN_PREFIXES: &[(&str, Lifetime, MemberKind, LockMode)] = &[
    (
        "",
        Lifetime::Ephemeral,
        MemberKind::BareLock,
        LockMode::Exclusive,
    ),
    (
        "n_",
        Lifetime::Ephemeral,
        MemberKind::ApacheCandidate,
        LockMode::Candidate,
    ),
    (
        "n-",
        Lifetime::Ephemeral,
        MemberKind::ClientLock,
        LockMode::Exclusive,
    ),
    (
        "read-",
        Lifetime::Ephemeral,
        MemberKind::SharedLock,
        LockMode::Read,
    ),
    (
        "write-",
        Lifetime::Ephemeral,
        MemberKind::SharedLock,
        LockMode::Write,
    ),
    (
        "ex",
        Lifetime::Ephemeral,
        MemberKind::RubyLock,
        LockMode::Write,
    ),
    (
        "sh",
        Lifetime::Ephemeral,
        MemberKind::RubyLock,
        LockMode::Read,
    ),
    (
        "sem",
        Lifetime::Ephemeral,
        MemberKind::RubySemaphore,
        LockMode::Lease,
    ),
    (
        "ballot",
        Lifetime::Ephemeral,
        MemberKind::RubyBallot,
        LockMode::Candidate,
    ),
    (
        "R_",
        Lifetime::Ephemeral,
        MemberKind::SolrLock,
        LockMode::Read,
    ),
    (
        "W_",
        Lifetime::Ephemeral,
        MemberKind::SolrLock,
        LockMode::Write,
    ),
    (
        "message",
        Lifetime::Persistent,
        MemberKind::RubyMessage,
        LockMode::Exclusive,
    ),
    (
        "V_",
        Lifetime::Ephemeral,
        MemberKind::BookkeeperVote,
        LockMode::Candidate,
    ),
    (
        "info_",
        Lifetime::Ephemeral,
        MemberKind::MesosMaster,
        LockMode::Candidate,
    ),
    (
        "json.info_",
        Lifetime::Ephemeral,
        MemberKind::MesosMaster,
        LockMode::Candidate,
    ),
    (
        "leader_election-",
        Lifetime::Ephemeral,
        MemberKind::ClickhouseCandidate,
        LockMode::Candidate,
    ),
    (
        "entry-",
        Lifetime::Any,
        MemberKind::NumberedItem,
        LockMode::Exclusive,
    ),
    (
        "query-",
        Lifetime::Persistent,
        MemberKind::ClickhouseQuery,
        LockMode::Exclusive,
    ),
    (
        "job",
        Lifetime::Persistent,
        MemberKind::TaskflowJob,
        LockMode::Exclusive,
    ),
    (
        "LOCK-SHARED-",
        Lifetime::Any,
        MemberKind::HiveLock,
        LockMode::Read,
    ),
    (
        "LOCK-EXCLUSIVE-",
        Lifetime::Any,
        MemberKind::HiveLock,
        LockMode::Write,
    ),
    (
        "LOCK-SEMI_SHARED-",
        Lifetime::Any,
        MemberKind::HiveLock,
        LockMode::Write,
    ),
    (
        "lock-",
        Lifetime::Ephemeral,
        MemberKind::ClientLock,
        LockMode::Exclusive,
    ),
];

impl NamedZnode<'_> {
    fn member(
        &self,
        kind: MemberKind,
        mode: LockMode,
        primary: i64,
        sequence: i32,
    ) -> ClassifiedChild {
        let position = Position {
            primary,
            sequence,
            mode,
            name: self.name.clone(),
        };

        let session = self.session;
        let is_persistent = self.znode.is_persistent();
        ClassifiedChild {
            kind,
            shape: ItemNameShape::Plain,
            position,
            session,
            is_persistent,
        }
    }

    fn may_be_ephemeral(&self) -> bool {
        !self.znode.is_persistent()
    }

    /// Whether a znode with the name of an item is a consumer's claim. Claims are ephemeral.
    fn is_claim(&self) -> bool {
        self.session.is_some() || (self.may_be_ephemeral() && is_claim_directory(self.directory))
    }

    /// Classifies the znode as an ephemeral member without a number, which is ordered by its czxid.
    fn unnumbered_member(&self, kind: MemberKind) -> Option<ClassifiedChild> {
        let czxid = self.znode.stat().czxid.0;
        self.may_be_ephemeral()
            .then(|| self.member(kind, LockMode::Lease, czxid, 0))
    }

    /// Classifies the names that begin with a guid. Curator and go-zookeeper use the guid to find
    /// their znode after a lost connection.
    fn protected(&self) -> Option<ClassifiedChild> {
        let rest = self.name.strip_prefix("_c_")?;
        if !self.may_be_ephemeral() {
            return None;
        }

        if let Some((_, rest)) = rest.split_at_checked(36).filter(|(guid, _)| is_uuid(guid)) {
            let infixes = [
                ("-lock-", MemberKind::CuratorLock, LockMode::Exclusive),
                ("-__WRIT__", MemberKind::CuratorReadWrite, LockMode::Write),
                ("-__READ__", MemberKind::CuratorReadWrite, LockMode::Read),
                ("-latch-", MemberKind::CuratorLatch, LockMode::Candidate),
                ("-lease-", MemberKind::CuratorLease, LockMode::Lease),
            ];
            return infixes.into_iter().find_map(|(infix, kind, mode)| {
                Some(self.member(kind, mode, 0, sequence::parse(rest.strip_prefix(infix)?)?))
            });
        }

        let (_, rest) = rest.split_at_checked(32).filter(|(guid, _)| is_hex(guid))?;
        let number = sequence::parse(rest.strip_prefix("-lock-")?)?;
        Some(self.member(MemberKind::GoLock, LockMode::Exclusive, 0, number))
    }

    /// Classifies a znode that is known to be ephemeral as the registration of a process.
    fn registration(&self) -> Option<ClassifiedChild> {
        self.session?;
        self.unnumbered_member(MemberKind::Ephemeral)
    }

    fn kazoo(&self) -> Option<ClassifiedChild> {
        let (_, rest) = self
            .name
            .split_at_checked(32)
            .filter(|(guid, _)| is_hex(guid))?;
        let lock = |number, mode| {
            Some(self.member(MemberKind::KazooLock, mode, 0, sequence::parse(number)?))
        };
        if let Some(number) = rest.strip_prefix("__lock__") {
            return lock(number, LockMode::Write);
        }
        if let Some(number) = rest.strip_prefix("__rlock__") {
            return lock(number, LockMode::Read);
        }

        match rest {
            // Any lifetime is accepted here, because Salt makes its leases persistent.
            "" => Some(self.member(
                MemberKind::KazooLease,
                LockMode::Lease,
                self.znode.stat().czxid.0,
                0,
            )),
            "__party__" => self.unnumbered_member(MemberKind::KazooParty),
            _ => {
                let identifier = rest
                    .strip_prefix('-')
                    .filter(|identifier| !identifier.is_empty())?;
                let is_data = identifier.as_bytes() == self.znode.data() || !self.znode.readable();
                is_data.then(|| self.unnumbered_member(MemberKind::KazooShallow))?
            }
        }
    }

    fn kazoo_entry(&self) -> Option<ClassifiedChild> {
        let (priority, number) = parse_kazoo_entry(self.name)?;
        let kind = if self.is_claim() {
            MemberKind::KazooTaken
        } else {
            MemberKind::KazooEntry
        };
        Some(self.member(kind, LockMode::Exclusive, priority, number))
    }

    fn queue_item(&self) -> Option<ClassifiedChild> {
        let item = |kind, primary, number| self.member(kind, LockMode::Exclusive, primary, number);
        if let Some(number) = self.name.strip_prefix("qn-") {
            if self.session.is_some() {
                return None;
            }
            return Some(item(MemberKind::SimpleItem, 0, sequence::parse(number)?));
        }
        if let Some(number) = self.name.strip_prefix("qnr-") {
            return Some(item(MemberKind::SolrResponse, 0, sequence::parse(number)?));
        }

        let rest = self.name.strip_prefix("queue-")?;
        let data = self.znode.data();
        let is_framed = self.session.is_none() && data.starts_with(&Item::CURATOR_FRAME);
        // Two or more sequence numbers of ten digits each show an item that Curator has requeued
        // under a longer name.
        let has_numbers = rest.len() >= 20 && rest.len().is_multiple_of(10);
        if is_framed && has_numbers && rest.bytes().all(|byte| byte.is_ascii_digit()) {
            let number = sequence::parse(&rest[rest.len() - 10..])?;
            return Some(item(MemberKind::CuratorGrown, 0, number));
        }

        let (shape, primary, number) = parse_curator_item(rest, self.znode.stat().ctime)?;
        let kind = if self.is_claim() {
            MemberKind::CuratorItemLock
        } else if is_framed || !self.znode.readable() {
            MemberKind::CuratorItem
        } else if data.starts_with(b"format version: ") && shape == ItemNameShape::Plain {
            return Some(item(MemberKind::ClickhouseEntry, 0, number));
        } else {
            return None;
        };

        Some(ClassifiedChild {
            shape,
            ..item(kind, primary, number)
        })
    }

    /// Classifies a name that ends with a digit. The text before its sequence number, its *label*,
    /// is compared with the known prefixes first, and then with the formats that contain a session
    /// or an id.
    fn numbered(&self) -> Option<ClassifiedChild> {
        // These digits are the id of a ledger, not a sequence number.
        if self
            .name
            .strip_prefix("urL")
            .is_some_and(|id| id.bytes().all(|byte| byte.is_ascii_digit()))
        {
            return self.unnumbered_member(MemberKind::LedgerLock);
        }

        // The start time of an HBase server can end in digits that look like a sequence number.
        if hbase_server(self.name).is_some() {
            return None;
        }

        let (label, number) = sequence::split(self.name)?;
        if let Some((_, lifetime, kind, mode)) =
            KNOWN_PREFIXES.iter().find(|(prefix, ..)| *prefix == label)
        {
            let data = self.znode.data();
            let is_valid = match lifetime {
                Lifetime::Ephemeral => self.may_be_ephemeral(),
                Lifetime::Persistent => self.session.is_none(),
                Lifetime::Any => true,
            } && match kind {
                MemberKind::ClickhouseQuery => data.starts_with(b"version: "),
                MemberKind::TaskflowJob => {
                    data.starts_with(b"{") && self.znode.data_contains("\"uuid\":")
                }
                _ => true,
            };
            if is_valid {
                return Some(self.member(*kind, *mode, 0, number));
            }
        }

        if label == "flock#" {
            // The mode of an unreadable request is unknown. It is treated as a writer, so it is
            // shown as waiting for all requests before it.
            let mode = match self.znode.data().starts_with(b"READ:") {
                true => LockMode::Read,
                false => LockMode::Write,
            };
            return Some(self.member(MemberKind::AccumuloTableLock, mode, 0, number));
        }

        if !self.may_be_ephemeral() {
            return Some(self.member(MemberKind::NumberedItem, LockMode::Exclusive, 0, number));
        }

        let (kind, mode) = label_with_session(label, self.znode)
            .or_else(|| aiozk_label(label))
            .or_else(|| other_label(label))
            .or_else(|| {
                self.session
                    .map(|_| (MemberKind::Sequential, LockMode::Exclusive))
            })?;
        Some(self.member(kind, mode, 0, number))
    }

    /// Classifies a persistent znode that may be a lock by itself: it is named like a lock, and has
    /// never had children.
    fn lock_znode(&self) -> Option<ClassifiedChild> {
        let is_lock = matches!(self.name.as_bytes().last_chunk(), Some(b"lock" | b"Lock"));
        (is_lock && self.znode.stat().children_created() == 0)
            .then(|| self.member(MemberKind::LockZnode, LockMode::Exclusive, 0, 0))
    }

    /// Classifies a name that no other rule has matched: a claim beside its item, a participant of
    /// a Curator double barrier, or any other ephemeral znode.
    fn unnumbered(&self) -> Option<ClassifiedChild> {
        let item = claimed_item(self.name).and_then(sequence::split);
        if let Some((_, number)) = item
            && self.may_be_ephemeral()
        {
            return Some(self.member(MemberKind::ItemClaim, LockMode::Exclusive, 0, number));
        }

        self.session?;
        // In a Curator double barrier, each participant stores its address. A uuid with other data
        // is a member of a registry.
        let is_participant = is_uuid(self.name) && is_default_of_curator(self.znode.data());
        let kind = if is_participant {
            MemberKind::CuratorParticipant
        } else {
            MemberKind::Ephemeral
        };
        self.unnumbered_member(kind)
    }
}

/// Whether this may be the data that Curator writes if the application supplies none. That is the
/// IP address of its host, or nothing if the application has switched that off.
pub(super) fn is_default_of_curator(data: &[u8]) -> bool {
    data.is_empty() || str::from_utf8(data).is_ok_and(|text| text.parse::<IpAddr>().is_ok())
}

/// The host and the port in `<host>,<port>,<start in milliseconds>`.
pub(super) fn hbase_server(name: &str) -> Option<(&str, u16)> {
    let (host, rest) = name.split_once(',')?;
    let (port, start) = rest.split_once(',')?;
    start.parse::<u64>().ok()?;
    Some((host, port.parse().ok()?))
}

/// Classifies the labels that contain the session which owns the znode: `x-<session>-` and
/// `<session>-<node>-n_`.
fn label_with_session(label: &str, znode: &Znode) -> Option<(MemberKind, LockMode)> {
    // If the owner is unknown, any number of the length of a session id counts.
    let is_owner = |text: &str, radix: u32, format: fn(i64) -> String| match znode.stat().owner() {
        Some(session) => text == format(session.0),
        None => text.len() >= 16 && i128::from_str_radix(text, radix).is_ok(),
    };

    let is_decimal_owner = |text: &str| is_owner(text, 10, |session| session.to_string());

    if let Some(owner) = label.strip_prefix("x-") {
        let owner = owner.strip_suffix('-')?;
        if owner.len() == 16 && is_owner(owner, 16, |session| format!("{session:016x}")) {
            return Some((MemberKind::NativeLock, LockMode::Exclusive));
        }

        // `WriteLock` writes these two bytes into each of its znodes. Other applications use its
        // names without them.
        let is_write_lock = znode.data() == [0x12, 0x34] || !znode.readable();
        let kind = if is_write_lock {
            MemberKind::ApacheLock
        } else {
            MemberKind::ClientLock
        };
        return is_decimal_owner(owner).then_some((kind, LockMode::Exclusive));
    }

    // The session id may be negative.
    let label = label.strip_suffix("-n_")?;
    let (owner, node) = label.split_at(label.get(1..)?.find('-')? + 1);
    (is_decimal_owner(owner) && node.len() > 1)
        .then_some((MemberKind::SolrCandidate, LockMode::Candidate))
}

/// Classifies the labels of aiozk's `SequentialRecipe`, which have the form `<label>-<32 hex>-`.
fn aiozk_label(label: &str) -> Option<(MemberKind, LockMode)> {
    let (label, guid) = label.strip_suffix('-')?.rsplit_once('-')?;
    if !is_guid(guid) || label.is_empty() {
        return None;
    }

    Some(match label {
        "lock" => (MemberKind::AiozkLock, LockMode::Exclusive),
        "read" => (MemberKind::AiozkReadWrite, LockMode::Read),
        "write" => (MemberKind::AiozkReadWrite, LockMode::Write),
        "candidate" => (MemberKind::AiozkCandidate, LockMode::Candidate),
        "lease" => (MemberKind::AiozkLease, LockMode::Lease),
        "worker" => (MemberKind::AiozkWorker, LockMode::Lease),
        _ => (MemberKind::AiozkMember, LockMode::Lease),
    })
}

/// Classifies the remaining known labels: `<anything>-lock-`, `<uuid>_`, `latch-<id>-` and
/// `zlock#<uuid>#`.
fn other_label(label: &str) -> Option<(MemberKind, LockMode)> {
    if label
        .strip_suffix("lock-")
        .is_some_and(|before| before.ends_with('-'))
    {
        return Some((MemberKind::ClientLock, LockMode::Exclusive));
    }
    if label.strip_suffix('_').is_some_and(is_uuid) {
        return Some((MemberKind::UuidLock, LockMode::Exclusive));
    }
    if let Some(id) = label.strip_prefix("latch-") {
        return id
            .strip_suffix('-')
            .map(|_| (MemberKind::CrateLatch, LockMode::Candidate));
    }
    let guid = label.strip_prefix("zlock#")?.strip_suffix('#')?;
    is_uuid(guid).then_some((MemberKind::AccumuloLock, LockMode::Exclusive))
}

/// Returns the priority and the sequence number in the name of a kazoo item.
fn parse_kazoo_entry(name: &str) -> Option<(i64, i32)> {
    let (priority, number) = name.strip_prefix("entry-")?.split_at_checked(3)?;
    let number = sequence::parse(number.strip_prefix('-')?)?;
    Some((parse_digits(priority)?, number))
}

/// Parses the name of a Curator item after `queue-`. Returns its shape, sort key and sequence
/// number.
fn parse_curator_item(rest: &str, created: Timestamp) -> Option<(ItemNameShape, i64, i32)> {
    // Curator sorts names as text. The first nine characters of a number or a priority sort the
    // same way when they are read as a hexadecimal number.
    let sort_key = || {
        rest.get(..9)
            .and_then(|digits| i64::from_str_radix(digits, 16).ok())
            .unwrap_or(0)
    };

    if let Some((field, number)) = rest
        .strip_prefix('|')
        .and_then(|rest| rest.rsplit_once('|'))
    {
        let number = sequence::parse(number)?;
        return Some(match parse_curator_time(field) {
            Some(time) => (time_shape(field, time, created), time, number),
            None => (ItemNameShape::Id, 0, number),
        });
    }
    if let Some(number) = sequence::parse(rest) {
        return Some((ItemNameShape::Plain, sort_key(), number));
    }

    let (priority, number) = rest.split_at_checked(9)?;
    let is_priority = matches!(priority.as_bytes()[0], b'0' | b'1') && is_upper_hex(&priority[1..]);
    is_priority.then(|| {
        Some((
            ItemNameShape::Priority,
            sort_key(),
            sequence::parse(number)?,
        ))
    })?
}

/// The time of a Curator delay queue: milliseconds as `%08X`, so at least eight digits. An id may
/// look the same; the other items of the queue decide. Curator reads numbers of more than 64 bits
/// as 0.
fn parse_curator_time(field: &str) -> Option<i64> {
    let has_time_width = field.len() == 8 || (field.len() > 8 && !field.starts_with('0'));
    (has_time_width && is_upper_hex(field)).then(|| i64::from_str_radix(field, 16).unwrap_or(0))
}

/// Decides whether a hexadecimal field is a time or an id. Decimal ids, such as phone numbers, also
/// parse as hexadecimal times, but fewer than one real time in a hundred has no letter. So a field
/// without letters counts as a time only if it is near the creation of its item.
fn time_shape(field: &str, time: i64, created: Timestamp) -> ItemNameShape {
    const TIME_DIGITS: usize = 11;
    const MAX_DISTANCE_MS: u64 = 30 * 24 * 3_600_000;

    let has_letter = field.bytes().any(|byte| byte.is_ascii_uppercase());
    let is_near = time.abs_diff(created.0) <= MAX_DISTANCE_MS;

    if DELAY_QUEUE_TIMES.contains(&time) && (has_letter || is_near) {
        ItemNameShape::Delay
    } else if field.len() == TIME_DIGITS {
        ItemNameShape::LikelyId
    } else {
        ItemNameShape::Hex
    }
}

fn is_hex(text: &str) -> bool {
    text.bytes()
        .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

fn is_upper_hex(text: &str) -> bool {
    text.bytes()
        .all(|byte| matches!(byte, b'0'..=b'9' | b'A'..=b'F'))
}

/// Whether a text is a UUID in lower case without dashes.
pub(super) fn is_guid(text: &str) -> bool {
    text.len() == 32 && is_hex(text)
}

/// Whether a text is a UUID in lower case with dashes.
pub(crate) fn is_uuid(text: &str) -> bool {
    text.len() == 36
        && text.bytes().enumerate().all(|(index, byte)| match index {
            8 | 13 | 18 | 23 => byte == b'-',
            _ => matches!(byte, b'0'..=b'9' | b'a'..=b'f'),
        })
}

fn parse_digits(text: &str) -> Option<i64> {
    text.bytes()
        .all(|byte| byte.is_ascii_digit())
        .then(|| text.parse().ok())?
}
