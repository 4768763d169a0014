//! Actions on the items of queues.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Action;
use crate::access::redact::nothing_to_redact;
use crate::tree::znode::Target;
use crate::{Bytes, Timestamp, ZnodePath};

/// Replace an item by a new one with the same data and ACL.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Requeue {
    #[serde(flatten)]
    pub target: Target,
    /// The new position.
    #[serde(default, skip_serializing_if = "is_default")]
    pub to: QueueEnd,
    /// The new priority: 0 to 999 in kazoo's queues, any 32-bit number in Curator's
    /// `DistributedPriorityQueue`. The lowest is taken first. By default the item keeps its
    /// priority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<i32>,
    /// The new earliest time at which a consumer may take the item, in Curator's
    /// `DistributedDelayQueue`. By default the item keeps its time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_before: Option<Due>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum QueueEnd {
    /// The item goes behind all items with the same priority. In a delay queue, only its time
    /// decides the position.
    #[default]
    Tail,
    /// The item goes ahead of all other items. Only kazoo's `LockingQueue` supports this.
    Head,
}

/// When an item may be taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Due {
    /// The item may be taken at once (`now`). The planner replaces this value with the current
    /// time.
    Now,
    /// The item may be taken from this time on.
    At(Timestamp),
}

/// Take an item back from its consumer, and return it to the queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct GiveBack {
    #[serde(flatten)]
    pub target: Target,
    /// The new position.
    #[serde(default, skip_serializing_if = "is_default")]
    pub to: ReturnPosition,
    /// Whether to return the item even if the consumer may still be running. The item may then be
    /// processed twice.
    #[serde(default, skip_serializing_if = "is_default")]
    pub force: bool,
}

/// The position of a returned item.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ReturnPosition {
    /// The item returns to its old position.
    #[default]
    Same,
    /// The item goes behind all other items.
    Tail,
}

/// Move an item to the dead letters, and record where it came from and the operator's reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DeadLetter {
    #[serde(flatten)]
    pub target: Target,
    /// The dead-letter directory. Defaults to the configured one, or else to `QUEUE-dead-letter`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<ZnodePath>,
}

/// Put a new item into a queue, in the format of its recipe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Put {
    pub queue: ZnodePath,
    /// The data of the item, at most [`Put::MAX_DATA`] bytes, without Curator's framing.
    pub data: Bytes,
    /// The priority of the item, if the queue has priorities. The default is 100 in kazoo's queues
    /// and 0 in Curator's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<i32>,
    /// The earliest time at which the item may be taken from a delay queue. By default it may be
    /// taken at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_before: Option<Due>,
    /// The ID of the item, if the queue has IDs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
}

/// Restore the znodes that an action deleted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Restore {
    /// The entry of the action in the audit log. Any entry of a job stands for the whole job.
    pub audit_id: String,
    /// Whether to write items although their directory's sequence counter cannot be raised above
    /// them. New items then come before them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_reorder: bool,
}

impl Restore {
    /// Requests the undo of an action, which is refused if it would reorder items.
    pub fn new(audit_id: String) -> Self {
        Self {
            audit_id,
            allow_reorder: false,
        }
    }
}

/// Several actions of one kind in one transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Batch {
    /// The actions, each on a different znode. A batch has at most [`Batch::MAX_ACTIONS`].
    pub actions: Vec<Action>,
}

/// Requeues the item at the tail, and keeps its priority and its time.
impl From<Target> for Requeue {
    fn from(target: Target) -> Self {
        Self {
            target,
            to: QueueEnd::Tail,
            priority: None,
            not_before: None,
        }
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Put {
    /// The maximum size of the data in bytes.
    pub const MAX_DATA: usize = 32 * 1024;
    /// The maximum length of an id in bytes.
    pub const MAX_ID: usize = 128;
}

impl Batch {
    /// The maximum number of actions in one transaction.
    pub const MAX_ACTIONS: usize = 50;
}

impl Due {
    /// Returns the time from which the item may be taken, or `None` for [`Self::Now`].
    pub fn time(self) -> Option<Timestamp> {
        match self {
            Self::Now => None,
            Self::At(time) => Some(time),
        }
    }
}

impl fmt::Display for Due {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Now => f.write_str("now"),
            Self::At(time) => time.fmt(f),
        }
    }
}

impl Serialize for Due {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Due {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        if text == "now" {
            return Ok(Self::Now);
        }
        text.parse().map(Self::At).map_err(serde::de::Error::custom)
    }
}

nothing_to_redact!(ReturnPosition);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requeue_json_has_optional_fields() {
        let plain = r#"{"type":"requeue","path":"/q/item-0000000001","czxid":"7","version":0}"#;
        let Action::Requeue(requeue) = serde_json::from_str(plain).unwrap() else {
            panic!("a requeue")
        };

        assert_eq!(
            (requeue.to, requeue.priority, requeue.not_before),
            (QueueEnd::Tail, None, None)
        );

        let all = r#"{"type":"requeue","path":"/q/a","czxid":"7","version":0,"session":null,"to":"head","priority":-3,
            "not_before":"2026-01-31T12:00:00.000Z"}"#;
        let Action::Requeue(requeue) = serde_json::from_str(all).unwrap() else {
            panic!("a requeue")
        };

        assert_eq!((requeue.to, requeue.priority), (QueueEnd::Head, Some(-3)));
        assert_eq!(
            requeue.not_before.and_then(Due::time),
            Some(Timestamp(1_769_860_800_000))
        );

        let again = serde_json::to_string(&Action::Requeue(requeue.clone())).unwrap();
        assert_eq!(
            serde_json::from_str::<Action>(&again).unwrap(),
            Action::Requeue(requeue)
        );

        for wrong in [
            r#"{"type":"requeue","path":"/q/a","czxid":"7","version":0,"to":"middle"}"#,
            r#"{"type":"requeue","path":"/q/a","czxid":"7","version":0,"force":true}"#,
            r#"{"type":"requeue","path":"/q/a","czxid":"7","version":0,"not_before":"soon"}"#,
            r#"{"type":"give_back","path":"/q/a","czxid":"7"}"#,
            r#"{"type":"put","queue":"/q","data":"not base64"}"#,
            r#"{"type":"dead_letter","path":"/q/a","czxid":"7","version":0,"reason":"no"}"#,
        ] {
            assert!(serde_json::from_str::<Action>(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn item_action_json_matches_contract() {
        for text in [
            r#"{"type":"give_back","path":"/q/entries/a","czxid":"7","version":0,"session":null,"to":"tail","force":true}"#,
            r#"{"type":"dead_letter","path":"/q/a","czxid":"7","version":0,"session":null,"to":"/dead"}"#,
            r#"{"type":"replay","path":"/q-dead-letter/letter-1","czxid":"7","version":0,"session":null}"#,
            r#"{"type":"delete","path":"/q/a","czxid":"7","version":0,"session":null}"#,
            r#"{"type":"put","queue":"/q","data":"aGk=","priority":5,"not_before":"now","id":"x"}"#,
            r#"{"type":"restore","audit_id":"00ff"}"#,
        ] {
            let action: Action = serde_json::from_str(text).unwrap();
            assert_eq!(serde_json::to_string(&action).unwrap(), text);
        }
    }
}
