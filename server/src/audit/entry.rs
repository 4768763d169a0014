//! Entries of the audit log, with their authors, database rows and hashes.
//!
//! A hash covers the stored values themselves. Each is preceded by its type and length, so that
//! different rows have different bytes. Verifying a log requires only SHA-256 and the order of the
//! columns.

use std::net::IpAddr;

use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, OptionalExtension as _, Params, Row, Transaction};
use sha2::{Digest as _, Sha256};
use zooscope_host::secret::random_id;
use zooscope_protocol::action::audit::{
    AuditDetail, AuditDetailCode, AuditEntry, AuditIdentity, AuditKind, AuditOutcome, AuditPhase,
};
use zooscope_protocol::fact::{Fact as _, Statement};
use zooscope_protocol::{Role, SessionId, Timestamp, ZnodePath, Zxid};

use crate::access::Principal;
use crate::clock;

/// The user or process that caused an entry.
#[derive(Debug, Clone)]
pub struct Author {
    name: String,
    subject: String,
    role: Option<Role>,
    address: Option<IpAddr>,
}

impl Author {
    pub fn unauthenticated(name: impl Into<String>, address: IpAddr) -> Self {
        Self {
            name: name.into(),
            subject: String::new(),
            role: None,
            address: Some(address),
        }
    }

    pub(super) fn console() -> Self {
        Self {
            name: "zooscope".to_owned(),
            subject: String::new(),
            role: None,
            address: None,
        }
    }
}

impl From<&Principal> for Author {
    fn from(principal: &Principal) -> Self {
        Self {
            name: principal.name.clone(),
            subject: principal.subject.clone(),
            role: Some(principal.role),
            address: Some(principal.address),
        }
    }
}

/// The value of the field `cluster` in an entry that concerns all clusters.
pub const ALL_CLUSTERS: &str = "*";

/// Returns an entry with the fields that all entries of an action have in common.
pub fn new_action(author: impl Into<Author>, audit_id: &str, kind: AuditKind) -> AuditEntry {
    let Author {
        name,
        subject,
        role,
        address,
    } = author.into();

    AuditEntry {
        seq: 0,
        audit_id: audit_id.to_owned(),
        at: clock::now(),
        phase: AuditPhase::Intent,
        cluster: ALL_CLUSTERS.to_owned(),
        who: name,
        subject,
        role,
        address,
        kind,
        path: None,
        reason: None,
        ticket: None,
        identity: None,
        plan: None,
        has_marker: None,
        job: None,
        undoes: None,
        outcome: None,
        detail: None,
        created: None,
        hash: String::new(),
    }
}

pub(super) fn new_event(
    author: impl Into<Author>,
    kind: AuditKind,
    cluster: Option<&str>,
    path: Option<&ZnodePath>,
) -> AuditEntry {
    let cluster = cluster.unwrap_or(ALL_CLUSTERS).to_owned();
    let path = path.map(ToString::to_string);
    AuditEntry {
        cluster,
        path,
        ..new_action(author, &random_id()[..32], kind)
    }
}

pub(super) type Hash = [u8; 32];

/// A link of the hash chain: the number and hash of an entry.
pub(super) type Link = (u64, Hash);

/// The value that the first entry uses as the hash of its predecessor.
pub(super) const ZERO_HASH: Hash = [0; 32];

/// The columns that the hash covers, in this order.
pub(super) const COLUMNS: [&str; 25] = [
    "seq",
    "audit_id",
    "at",
    "phase",
    "cluster",
    "who",
    "subject",
    "role",
    "address",
    "kind",
    "path",
    "reason",
    "ticket",
    "czxid",
    "version",
    "session",
    "plan",
    "outcome",
    "detail",
    "created",
    "images",
    "has_marker",
    "job",
    "fact",
    "undoes",
];

/// A prefix that distinguishes the hashes of entries from all other hashes.
const HASH_PREFIX: &[u8] = b"zooscope audit 1\n";

/// Inserts an entry, and returns its hash. `snapshots` is the hash of the znodes that are saved
/// with it.
pub(super) fn insert_entry(
    transaction: &Transaction<'_>,
    entry: &AuditEntry,
    snapshots: Option<Hash>,
    previous: &Hash,
) -> rusqlite::Result<Hash> {
    let identity = entry.identity;
    let fact = entry.detail.as_ref().and_then(Statement::fact);

    let mut values: Vec<Value> = vec![
        entry.seq.cast_signed().into(),
        entry.audit_id.clone().into(),
        entry.at.0.into(),
        entry.phase.to_string().into(),
        entry.cluster.clone().into(),
        entry.who.clone().into(),
        entry.subject.clone().into(),
        entry.role.map(|role| role.to_string()).into(),
        entry.address.map(|address| address.to_string()).into(),
        entry.kind.to_string().into(),
        entry.path.clone().into(),
        entry.reason.clone().into(),
        entry.ticket.clone().into(),
        identity.map(|identity| identity.czxid.0).into(),
        identity.map(|identity| identity.version).into(),
        identity
            .and_then(|identity| identity.session)
            .map(|session| session.0)
            .into(),
        entry.plan.as_ref().map(ToString::to_string).into(),
        entry.outcome.map(|outcome| outcome.to_string()).into(),
        // The detail is also stored as a sentence, for searches and for programs that read the file
        // but cannot decode the structured fact.
        entry.detail.as_ref().map(ToString::to_string).into(),
        entry.created.clone().into(),
        snapshots.map(|hash| hash.to_vec()).into(),
        entry.has_marker.into(),
        entry.job.clone().into(),
        fact.map(fact_json).into(),
        entry.undoes.clone().into(),
    ];

    let hash = entry_hash(previous, values.iter().map(ValueRef::from));
    values.extend([previous.to_vec().into(), hash.to_vec().into()]);

    let placeholders = vec!["?"; values.len()].join(", ");
    let sql = format!(
        "INSERT INTO log ({}, prev_hash, hash) VALUES ({placeholders})",
        COLUMNS.join(", ")
    );
    transaction
        .prepare_cached(&sql)?
        .execute(rusqlite::params_from_iter(values))?;
    Ok(hash)
}

/// Returns the value for the column `fact` of an entry.
pub(super) fn fact_json(fact: &AuditDetail) -> String {
    // Facts can always be serialized.
    serde_json::to_string(fact.erased()).unwrap_or_default()
}

pub(super) fn entry_from_row(row: &Row<'_>) -> rusqlite::Result<AuditEntry> {
    let phase: String = row.get("phase")?;
    let kind: String = row.get("kind")?;
    let outcome: Option<String> = row.get("outcome")?;
    let czxid: Option<i64> = row.get("czxid")?;
    let version: Option<i32> = row.get("version")?;
    let session: Option<i64> = row.get("session")?;
    let role: Option<String> = row.get("role")?;
    let address: Option<String> = row.get("address")?;
    let plan: Option<String> = row.get("plan")?;

    Ok(AuditEntry {
        seq: row.get::<_, i64>("seq")?.cast_unsigned(),
        audit_id: row.get("audit_id")?,
        at: Timestamp(row.get("at")?),
        phase: phase.parse().unwrap_or(AuditPhase::Outcome),
        cluster: row.get("cluster")?,
        who: row.get("who")?,
        subject: row.get("subject")?,
        role: role.and_then(|role| role.parse().ok()),
        address: address.and_then(|address| address.parse().ok()),
        kind: kind.parse().unwrap_or(AuditKind::Other),
        path: row.get("path")?,
        reason: row.get("reason")?,
        ticket: row.get("ticket")?,
        identity: czxid.zip(version).map(|(czxid, version)| AuditIdentity {
            czxid: Zxid(czxid),
            version,
            session: session.map(SessionId),
        }),
        plan: plan.and_then(|plan| serde_json::from_str(&plan).ok()),
        has_marker: row.get("has_marker")?,
        job: row.get("job")?,
        undoes: row.get("undoes")?,
        outcome: outcome.map(|outcome| outcome.parse().unwrap_or(AuditOutcome::Unknown)),
        detail: detail_from_row(row)?,
        created: row.get("created")?,
        hash: hex::encode(row.get::<_, Hash>("hash")?),
    })
}

/// Reads the detail of an entry. If its structured fact is missing or cannot be decoded, the result
/// has only the stored sentence.
fn detail_from_row(row: &Row<'_>) -> rusqlite::Result<Option<Statement<AuditDetail>>> {
    let fact: Option<String> = row.get("fact")?;
    let json = fact.and_then(|fact| serde_json::from_str(&fact).ok());
    if let Some(fact) = json.and_then(|json| AuditDetail::from_json(&json).ok()) {
        return Ok(Some(fact.into()));
    }

    let sentence: Option<String> = row.get("detail")?;
    Ok(sentence.map(|sentence| Statement::without_fact(AuditDetailCode::Unrecognized, sentence)))
}

/// Returns the number and hash of the newest entry, even if that entry is already archived.
pub(super) fn last_entry(connection: &Connection) -> rusqlite::Result<Link> {
    let newest = query_link(
        connection,
        "SELECT seq, hash FROM log ORDER BY seq DESC LIMIT 1",
        (),
    )?;
    Ok(newest
        .or(last_anchor(connection)?)
        .unwrap_or((0, ZERO_HASH)))
}

/// Parses the number and the hexadecimal hash of an entry.
pub(super) fn parse_link(text: &str, separator: char) -> Option<Link> {
    let (seq, hash) = text.trim().split_once(separator)?;
    let seq = seq.parse().ok().filter(|seq| *seq > 0)?;
    Some((seq, hex::decode(hash).ok()?.try_into().ok()?))
}

pub(super) fn last_anchor(connection: &Connection) -> rusqlite::Result<Option<Link>> {
    query_link(
        connection,
        "SELECT seq, hash FROM anchor ORDER BY seq DESC LIMIT 1",
        (),
    )
}

pub(super) fn query_link(
    connection: &Connection,
    sql: &str,
    params: impl Params,
) -> rusqlite::Result<Option<Link>> {
    let link = |row: &Row<'_>| Ok((row.get::<_, i64>(0)?.cast_unsigned(), row.get(1)?));
    connection
        .prepare_cached(sql)?
        .query_row(params, link)
        .optional()
}

pub(super) fn entry_hash<'a>(previous: &Hash, values: impl Iterator<Item = ValueRef<'a>>) -> Hash {
    let mut hash = Sha256::new();
    hash.update(HASH_PREFIX);
    hash.update(previous);
    values.for_each(|value| hash_value(&mut hash, value));
    hash.finalize().into()
}

pub(super) fn hash_value(hash: &mut Sha256, value: ValueRef<'_>) {
    let (kind, bytes): (u8, &[u8]) = match value {
        ValueRef::Null => return hash.update([0]),
        ValueRef::Integer(number) => {
            hash.update([1]);
            return hash.update(number.to_be_bytes());
        }
        ValueRef::Text(bytes) => (2, bytes),
        ValueRef::Blob(bytes) => (3, bytes),
        // No column has this type, but a forged value of this type must still get a hash of its
        // own.
        ValueRef::Real(number) => {
            hash.update([4]);
            return hash.update(number.to_bits().to_be_bytes());
        }
    };
    hash.update([kind]);
    hash.update((bytes.len() as u64).to_be_bytes());

    hash.update(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_values_have_different_hashes() {
        let hash = |values: &[Value]| entry_hash(&ZERO_HASH, values.iter().map(ValueRef::from));
        let text = |text: &str| Value::Text(text.to_owned());
        let pairs = [
            (vec![text("ab"), text("c")], vec![text("a"), text("bc")]),
            (vec![text("")], vec![Value::Null]),
            (vec![Value::Integer(0)], vec![Value::Null]),
            (vec![Value::Integer(0)], vec![Value::Real(0.0)]),
            (vec![text("a")], vec![Value::Blob(b"a".to_vec())]),
        ];
        for (one, other) in pairs {
            assert_ne!(hash(&one), hash(&other), "{one:?} {other:?}");
        }

        assert_ne!(
            entry_hash(&ZERO_HASH, std::iter::empty()),
            entry_hash(&[1; 32], std::iter::empty())
        );
    }
}
