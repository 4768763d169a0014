//! Finds the queue of each claim, and describes its consumer like the holder of a lock.

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde_json::Value;
use zooscope_protocol::{Member, MemberState, SessionId, Timestamp, ZnodePath};

use crate::recognize::members::{
    MemberKind, claimed_item, decode_identity, displayable, is_payload,
};
use crate::recognize::roles::ClaimNames;
use crate::state::ClusterState;
use crate::tree::thresholds::LONG_HOLD_MS;
use crate::tree::{Difference, Tree, names_by_parent};

impl ClusterState {
    /// Describes a claim like the holder of a lock, with the name from the claim's own data. `None`
    /// if the znode is not a claim.
    pub(crate) fn consumer(&self, claim: &ZnodePath) -> Option<Member> {
        self.queue_by_claim.get(claim)?;
        let znode = self.tree.get(claim)?;
        let stat = znode.stat();

        Some(Member {
            path: claim.clone(),
            name: claim.name().to_owned(),
            session: stat.owner(),
            identity: name_in_claim(claim.name(), znode.data()),
            created: stat.ctime,
            czxid: stat.czxid,
            version: stat.version,
            state: MemberState::Holding,
            ..Member::default()
        })
    }

    /// Returns the name of the item to which a claim belongs. A recorded revision has no queues, so
    /// the naming scheme of the claims comes from the lessons.
    pub(crate) fn claimed_item<'a>(&self, queue: &ZnodePath, claim: &'a ZnodePath) -> Cow<'a, str> {
        let name = claim.name();
        let item = claim.parent().and_then(|place| match place == *queue {
            true => claimed_item(name).map(Cow::from),
            false => ClaimNames::learned(self.lessons().roles(), queue, &place).item_of(name),
        });
        item.unwrap_or(name.into())
    }

    /// Returns the session that owns a claim, if the claim has lasted for at least
    /// [`LONG_HOLD_MS`].
    pub(crate) fn slow_consumer(&self, claim: &ZnodePath, now: Timestamp) -> Option<SessionId> {
        self.queue_by_claim.get(claim)?;
        let stat = self.tree.get(claim)?.stat();
        stat.owner()
            .filter(|_| stat.ctime.millis_until(now) >= LONG_HOLD_MS)
    }

    /// Returns the sessions of all long claims. Linear in the number of claims.
    pub(crate) fn slow_consumers(&self, now: Timestamp) -> impl Iterator<Item = SessionId> {
        let claims = self.queue_by_claim.keys();
        claims.filter_map(move |claim| self.slow_consumer(claim, now))
    }

    /// Updates the map from claims to their queues. A claim stays in the map until the claim itself
    /// is deleted, because Curator deletes the item first.
    pub(crate) fn update_consumers(
        &mut self,
        old: &Self,
        changed: &BTreeSet<ZnodePath>,
        differences: &[Difference],
    ) {
        for Difference { path, .. } in differences {
            let creation = |tree: &Tree| tree.get(path).map(|znode| znode.stat().creation());
            if self.queue_by_claim.contains_key(path) && creation(&old.tree) != creation(&self.tree)
            {
                self.queue_by_claim.remove(path);
            }
        }

        let found = self.new_claims(old, changed, differences);
        self.queue_by_claim.extend(found);
    }

    /// Returns the new claims, each with its queue. The result may also contain claims that are
    /// already known.
    fn new_claims(
        &self,
        old: &Self,
        changed: &BTreeSet<ZnodePath>,
        differences: &[Difference],
    ) -> Vec<(ZnodePath, ZnodePath)> {
        let mut changed_names = None;
        let mut found = Vec::new();

        for path in changed {
            // Some applications claim an item with a complete lock. Those are followed as locks,
            // not as claims.
            let Some(queue) = self
                .queue(path)
                .filter(|queue| queue.item_kind.item_locks().is_none())
            else {
                continue;
            };
            let Some((claims, items)) = queue.claims.as_ref().zip(self.items(queue)) else {
                continue;
            };

            // All claims of a queue are scanned if its claims are now found in another way, or if
            // there is no list of differences. Otherwise only the changed names are checked. Claims
            // that are stored beside the items never need that scan: the first claim is what
            // reveals that layout, so it is among the differences.
            let was_known = old.queue(path).is_some_and(|old| {
                (&old.claims, &old.claim_names) == (&queue.claims, &queue.claim_names)
                    || queue.has_claims_beside_items()
            });
            if !was_known || differences.is_empty() {
                let taken = items.taken_items(usize::MAX);
                found.extend(taken.map(|(_, claim, _)| (claim, path.clone())));
                continue;
            }

            // The mirror may read a claim before its item, so check the changed items as well as
            // the changed claims.
            let names = &*changed_names.get_or_insert_with(|| names_by_parent(differences));
            let of_items = names.get(&queue.items).into_iter().flatten();
            let of_items = of_items.map(|name| Cow::from(*name));
            let of_claims = names.get(claims).into_iter().flatten().copied();
            let of_claims = of_claims.filter_map(|name| queue.item_of_claim(name));

            let directory = self.tree.get(&queue.items);
            for name in of_items.chain(of_claims) {
                if directory.is_some_and(|directory| directory.child(&name).is_some()) {
                    found.extend(items.claim(&name).map(|(claim, _)| (claim, path.clone())));
                }
            }
        }
        found
    }
}

/// Returns the consumer's name from the data of a claim. TaskFlow writes `{"owner": …}`, and
/// Curator writes the address of its host. kazoo writes a random id, which is not a name.
fn name_in_claim(name: &str, data: &[u8]) -> Option<String> {
    let json = serde_json::from_slice::<Value>(data).unwrap_or_default();
    if let Some(owner) = json.get("owner").and_then(Value::as_str) {
        return displayable(owner);
    }

    let text = decode_identity(MemberKind::ItemClaim, name, data)?;
    let is_id = text.len() >= 32
        && text
            .bytes()
            .all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
    let is_number = text.parse::<f64>().is_ok();
    (!is_id && !is_number && !is_payload(&text)).then_some(text)
}
