//! A plan under construction, and the computation of its digest.

use serde::Serialize;
use sha2::{Digest, Sha256};
use zooscope_protocol::action::{
    Confirmation, Effect, ExcludedZnode, ExpectedZnode, Guard, GuardCode, Prompt, Transaction,
    Warning,
};
use zooscope_protocol::fact::{Fact as _, Statement};
use zooscope_protocol::{Action, Plan, Step, TeamNote, ZnodePath};

/// A plan without its digest. The digest covers the serialized fields.
#[derive(Serialize)]
pub(super) struct Draft {
    pub(super) scope: ZnodePath,
    pub(super) steps: Vec<Step>,
    pub(super) guards: Vec<Guard>,
    #[serde(skip)]
    pub(super) warnings: Vec<Warning>,
    #[serde(skip)]
    pub(super) notes: Vec<TeamNote>,
    #[serde(skip)]
    pub(super) effects: Vec<Effect>,
    #[serde(skip)]
    pub(super) confirm: Confirmation,
    /// The znodes that the plan acts on, as the executor must still find them.
    pub(super) identities: Vec<ExpectedZnode>,
    #[serde(skip)]
    pub(super) excluded: Vec<ExcludedZnode>,
}

#[derive(Serialize)]
struct DigestInput<'a> {
    salt: &'a str,
    action: &'a Action,
    #[serde(flatten)]
    draft: &'a Draft,
}

/// The input of the digest for an action on an item that keeps coming back to its queue. It omits
/// the item's present znode, which may be replaced before the execution.
#[derive(Serialize)]
struct ItemDigestInput<'a> {
    salt: &'a str,
    action: &'a Action,
    scope: &'a ZnodePath,
    guards: Vec<GuardCode>,
}

impl Draft {
    pub(super) fn new(scope: ZnodePath, confirm: Confirmation) -> Self {
        Self {
            scope,
            steps: Vec::new(),
            guards: Vec::new(),
            warnings: Vec::new(),
            notes: Vec::new(),
            effects: Vec::new(),
            confirm,
            identities: Vec::new(),
            excluded: Vec::new(),
        }
    }

    /// Creates a draft that the operator confirms by typing the name of the znode.
    pub(super) fn for_znode(path: &ZnodePath) -> Self {
        Self::new(
            path.clone(),
            Confirmation::by_name(Prompt::ZnodeName, path.name()),
        )
    }

    /// Creates a draft that the operator confirms by typing the name of the queue. Unlike the name
    /// of an item, that name stays the same when the item gets a new znode.
    pub(super) fn for_queue(queue: &ZnodePath) -> Self {
        let name = match queue.name() {
            "" => queue.as_str(),
            name => name,
        };
        Self::new(
            queue.clone(),
            Confirmation::by_name(Prompt::QueueName, name),
        )
    }

    /// Like [`Self::finish`], for an action that follows a returning item. Its digest stays the
    /// same when the item gets a new znode.
    pub(super) fn finish_following(self, salt: &str, action: &Action) -> Plan {
        let guards = self.guards.iter().map(Guard::code).collect();
        let digest = digest(&ItemDigestInput {
            salt,
            action,
            scope: &self.scope,
            guards,
        });

        Plan {
            digest,
            ..self.finish(salt, action)
        }
    }

    pub(super) fn finish(self, salt: &str, action: &Action) -> Plan {
        let digest = digest(&DigestInput {
            salt,
            action,
            draft: &self,
        });
        let Self {
            scope,
            steps,
            guards,
            warnings,
            notes,
            effects,
            confirm,
            identities,
            excluded,
        } = self;

        Plan {
            digest,
            scope,
            warnings: Statement::all(warnings),
            notes,
            effects: Statement::all(effects),
            confirm,
            excluded,
            work: Transaction {
                guards: Statement::all(guards),
                ..Transaction::new(action.clone(), steps, identities)
            },
        }
    }
}

fn digest(input: &impl Serialize) -> String {
    // Serialising these types cannot fail.
    hex::encode(Sha256::digest(
        serde_json::to_vec(input).unwrap_or_default(),
    ))
}
