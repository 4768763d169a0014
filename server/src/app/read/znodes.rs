//! Answers requests about znodes: one znode with its data and ACL, its earlier values, and pages of
//! its children.

use zooscope_cluster::Tombstone;
use zooscope_model::Record;
use zooscope_model::views::StoredQuery;
use zooscope_protocol::action::refusal::{ReadRefusal, RequestRefusal};
use zooscope_protocol::api::request::{
    ChildrenRequest, DeletedZnodeRequest, EarlierValuesRequest, NodeRequest,
};
use zooscope_protocol::api::{
    ChildrenBody, DeletedZnode, DeletionBody, NodeBody, Page, ZnodeValue,
};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::stream::view::{ChildPageQuery, SessionQuery, WatchersQuery};
use zooscope_protocol::{Bytes, ChildRange, Refusal};

use super::{Read, Source, check_limit};
use crate::app::missing_znode;

const MAX_VALUES: usize = 1_000;

impl Read for NodeRequest {
    async fn answer(self, source: Source) -> Result<NodeBody, Refusal> {
        let bytes = self.bytes.unwrap_or(Self::DEFAULT_BYTES);
        if bytes > Self::MAX_BYTES {
            let max = Self::MAX_BYTES as u64;
            return Err(RequestRefusal::TooManyBytes { max }.into());
        }

        let source = source.at(self.at).await?;
        let mut node = source.visible.read_node(&self.path).await?;
        node.truncated |= node.data.0.len() > bytes;
        node.data.0.truncate(bytes);

        // The watchers are requested but not awaited, because waiting for the servers would slow
        // down every script that reads many znodes.
        source.unredacted.demand().request_watchers(&self.path);
        let watchers = source.visible.revision().get(&WatchersQuery(&self.path));
        Ok(NodeBody { node, watchers })
    }
}

impl Read for EarlierValuesRequest {
    async fn answer(self, source: Source) -> Result<Vec<ZnodeValue>, Refusal> {
        let Self { path, at } = self;
        let source = source.at(at).await?;
        let current = source.visible.revision().get(&StoredQuery(&path));
        let missing = || source.visible.missing_znode(&path);

        if !source.visible.visibility.can_see_data(&path) {
            let masked = ReadRefusal::DataMasked {
                path: Verbatim::new(path.as_str()),
            };
            return Err(current.map_or_else(missing, |_| masked).into());
        }

        let values = match source.visible.files() {
            Some((files, position)) => files.earlier_values(&path, position),
            None => source.unredacted.mirror().values().get(&path),
        };

        // Only values with the same czxid are returned, because other znodes may have existed at
        // this path before.
        let newest = current.as_ref().map(|znode| &znode.record);
        let newest = newest.or(values.first()).ok_or_else(missing)?;

        // The mirror drops the values of a private znode, but may not know its new ACL yet.
        if source.visible.is_withdrawn(&path).await {
            return Ok(Vec::new());
        }

        let own = values
            .iter()
            .filter(|value| value.stat.czxid == newest.stat.czxid);
        Ok(own.take(MAX_VALUES).map(to_value).collect())
    }
}

impl Read for DeletedZnodeRequest {
    async fn answer(self, source: Source) -> Result<DeletionBody, Refusal> {
        let visibility = &source.visible.visibility;
        let mirror = source.unredacted.mirror();
        let tombstone = mirror.tombstone(&self.path);
        let Some(tombstone) = tombstone.filter(|_| visibility.can_see(&self.path)) else {
            return Ok(DeletionBody { deletion: None });
        };

        let values = mirror.values().get(&self.path);
        let is_shown =
            |value: &&Record| value.stat == tombstone.stat && visibility.can_see_data(&self.path);
        let mut value = values.first().filter(is_shown).map(to_value);
        if value.is_some() && source.visible.is_withdrawn(&self.path).await {
            value = None;
        }

        let name = owner_name(&source, &tombstone).await;
        let deletion = Some(DeletedZnode {
            at: tombstone.at,
            after: tombstone.after,
            session: tombstone.stat.owner(),
            client: name.or(tombstone.address),
            value,
        });
        Ok(DeletionBody { deletion })
    }
}

/// Returns the name of the client that owned a deleted znode. Names come from the data of znodes,
/// so they are read from a redacted revision: the current one, or else the last one that had the
/// znode.
async fn owner_name(source: &Source, tombstone: &Tombstone) -> Option<String> {
    let query = SessionQuery(tombstone.stat.owner()?);
    let present = source.visible.revision().get(&query).session;
    if let Some(name) = present.and_then(|session| session.identity) {
        return Some(name);
    }

    let recorded = source.visible.revision_at(Some(tombstone.last_revision_at));
    recorded.await.ok()?.get(&query).session?.identity
}

impl Read for ChildrenRequest {
    async fn answer(self, source: Source) -> Result<ChildrenBody, Refusal> {
        let limit = check_limit(self.limit, 500)? as u32;
        let source = source.at(self.at).await?;
        let range = ChildRange {
            query: self.q,
            sort: self.sort,
            values: self.values,
            ..ChildRange::first(self.path, limit)
        };

        // Left-out children cause a refusal, because an empty page would tell a script that there
        // are no children.
        if let Some(refusal) = source.visible.left_out(&range.path) {
            return Err(refusal.into());
        }

        let revision = source.visible.revision();
        let found = revision.get(&ChildPageQuery {
            range: &range,
            after: self.after.as_deref(),
        });
        let mut found = found.ok_or_else(|| missing_znode(&range.path))?;
        if found.total == 0 && source.visible.is_unreadable(&range.path) {
            return Err(ReadRefusal::ZnodeUnreadable.into());
        }

        source
            .visible
            .check_rows(&mut found.rows, &range.path)
            .await;
        Ok(ChildrenBody {
            sort: found.sort,
            page: Page {
                revision: revision.id(),
                total: found.total,
                items: found.rows,
                next: found.next,
            },
        })
    }
}

fn to_value(Record { stat, data, .. }: &Record) -> ZnodeValue {
    ZnodeValue {
        version: stat.version,
        mzxid: stat.mzxid,
        modified: stat.mtime,
        complete: usize::try_from(stat.data_length).is_ok_and(|length| length == data.len()),
        data: Bytes(data.to_vec()),
    }
}
