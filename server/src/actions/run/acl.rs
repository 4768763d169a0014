//! Replaces ACLs. ZooKeeper cannot do that in a transaction, so each ACL takes its own request.
//! There is no commit marker either: if a reply is lost, the ACL's version shows whether the
//! request took effect.

use futures::StreamExt as _;
use zooscope_changes::{SavedChange, ZnodeSnapshot, acl_hash};
use zooscope_cluster::zookeeper::{Error, SessionHandle};
use zooscope_host::error_chain;
use zooscope_host::failpoint::reach;
use zooscope_protocol::action::ExpectedZnode;
use zooscope_protocol::action::audit::AuditEntry;
use zooscope_protocol::action::refusal::ExecutionRefusal;
use zooscope_protocol::{AclEntry, Plan, Refusal, Stat, Step};

use super::transaction::{Commit, CommitResult, Failure, pipelined};
use crate::actions::caller::Caller;
use crate::actions::landmarks::read_landmarks;
use crate::actions::session::is_transient;

#[derive(Debug)]
pub(super) struct AclChange {
    pub(super) znode: ExpectedZnode,
    /// The version of the ACL before the change.
    version: i32,
    /// The new ACL. It lacks its password hashes if it comes from the audit log.
    acl: Vec<AclEntry>,
}

/// Saves the old ACLs in the audit log, and then replaces them. ACLs that have changed since the
/// plan are skipped. If all have changed, the action is refused.
pub(super) async fn replace_acls(
    session: &SessionHandle,
    changes: &[AclChange],
    entry: &AuditEntry,
    caller: &Caller,
) -> CommitResult {
    let mut unchanged = Vec::new();
    let mut saved = Vec::new();
    let mut skipped = Vec::new();
    let mut reads = pipelined(
        changes
            .iter()
            .map(|change| change.read_old(session))
            .collect(),
    );

    for change in changes {
        let Some(old) = reads.next().await else { break };

        match old {
            Ok(old) => {
                unchanged.push(change);
                saved.push(old);
            }
            // A refusal that concerns only this znode skips it. If ZooKeeper is unreachable or
            // overloaded, or rejects the login, the whole action fails.
            Err(Failure::Refused { refusal, .. }) if !is_transient(&refusal) => {
                skipped.push((change.znode.path.clone(), refusal));
            }
            Err(failure) => return Err(failure),
        }
    }

    if !saved.is_empty() {
        saved.extend(read_landmarks(caller, session).await);
        caller
            .app
            .audit
            .save_snapshots(entry, saved)
            .await
            .map_err(Refusal::from)?;
    }

    reach("kept").await;
    reach("read_again").await;
    let mut writes = pipelined(
        unchanged
            .iter()
            .map(|&change| change.write(session))
            .collect(),
    );

    for change in unchanged {
        let Some(written) = writes.next().await else {
            break;
        };

        match written {
            Ok(()) => {}
            Err(Failure::Refused { refusal, .. }) => {
                skipped.push((change.znode.path.clone(), refusal));
            }
            Err(failure) => return Err(failure),
        }
    }

    reach("committed").await;
    match skipped.first() {
        Some((_, refusal)) if skipped.len() == changes.len() => Err(refusal.clone().into()),
        _ => Ok(Commit {
            skipped,
            ..Commit::default()
        }),
    }
}

/// Determines which ACLs were replaced after a reply was lost.
pub(super) async fn resolve_acls(
    session: &SessionHandle,
    changes: &[AclChange],
) -> Result<CommitResult, Error> {
    session.sync().await?;
    let mut skipped = Vec::new();
    let mut is_certain = true;
    for change in changes {
        let refusal = match change.was_executed(session).await? {
            Some(true) => continue,
            Some(false) => Refusal::from(ExecutionRefusal::AclNotReplaced),
            None => {
                is_certain = false;
                Refusal::from(ExecutionRefusal::AclOutcomeUnknown)
            }
        };
        skipped.push((change.znode.path.clone(), refusal));
    }

    Ok(if skipped.len() < changes.len() {
        Ok(Commit {
            skipped,
            ..Commit::default()
        })
    } else if is_certain {
        Err(Failure::refused(ExecutionRefusal::NotCommitted))
    } else {
        Err(Failure::Undecidable)
    })
}

impl AclChange {
    /// Returns the ACL changes of a plan, or `None` if the plan does anything other than replace
    /// ACLs.
    pub(super) fn all_of(plan: &Plan) -> Option<Vec<Self>> {
        let change = |(step, znode): (&Step, &ExpectedZnode)| match step {
            Step::SetAcl {
                path: _,
                acl_version,
                acl,
            } => Some(Self {
                znode: znode.clone(),
                version: *acl_version,
                acl: acl.clone(),
            }),
            _ => None,
        };

        let changes: Option<Vec<Self>> = plan
            .work
            .steps
            .iter()
            .zip(&plan.work.identities)
            .map(change)
            .collect();
        changes.filter(|changes| !changes.is_empty())
    }

    /// Checks that `stat` belongs to the planned znode and has the planned ACL version. The znode's
    /// data may have changed.
    pub(super) fn verify(&self, stat: &Stat) -> Result<(), Refusal> {
        if stat.czxid == self.znode.czxid && stat.aversion == self.version {
            return Ok(());
        }

        let path = (&self.znode.path).into();
        Err(ExecutionRefusal::AclOutdated { path }.into())
    }

    async fn read_old(&self, session: &SessionHandle) -> Result<ZnodeSnapshot, Failure> {
        let (acl, stat) = session.acl_and_stat(&self.znode.path).await?;
        self.verify(&stat)?;

        // The data is not saved, because an ACL change leaves it as it is.
        Ok(ZnodeSnapshot {
            path: self.znode.path.clone(),
            data: Some(Vec::new()),
            acl: acl.into(),
            stat,
            change: SavedChange::AclReplaced {
                written: acl_hash(&self.acl),
            },
        })
    }

    async fn write(&self, session: &SessionHandle) -> Result<(), Failure> {
        let path = &self.znode.path;
        // ZooKeeper compares only the version of the ACL, which may be the same if the znode was
        // deleted and created again. So the znode is verified first. Unlike `stat`, `acl_and_stat`
        // also works with ADMIN permission alone.
        let (_, stat) = session.acl_and_stat(path).await?;
        self.verify(&stat)?;

        match session.set_acl(path, &self.acl, self.version).await {
            Ok(_) => Ok(()),
            Err(error) if error.is_refusal() => Err(error.into()),
            Err(error) => {
                tracing::warn!(error = %error_chain(&error), "the outcome is unknown");
                Err(Failure::Unknown { has_marker: false })
            }
        }
    }

    /// Finds out from the version of the ACL whether this change was made. Returns `None` if the
    /// ACL has changed again or cannot be read.
    async fn was_executed(&self, session: &SessionHandle) -> Result<Option<bool>, Error> {
        let path = &self.znode.path;
        let stat = match session.acl_and_stat(path).await {
            Ok((_, stat)) => Some(stat),
            Err(Error::NoNode) => None,
            // The console may no longer read the ACL, because of this change or another one. Older
            // servers still return the stat without any permission, but newer ones refuse that too.
            Err(Error::NoAuth) => match session.stat(path).await {
                Err(Error::NoAuth) => None,
                stat => stat?,
            },
            Err(error) => return Err(error),
        };
        let Some(stat) = stat.filter(|stat| stat.czxid == self.znode.czxid) else {
            return Ok(None);
        };

        if stat.aversion == self.version {
            // The ACL is unchanged so far, but the request whose reply was lost may still be on its
            // way. Writing the current ACL back raises its version, so that this request can no
            // longer succeed.
            let write_back = async {
                session
                    .set_acl(path, &session.acl(path).await?, self.version)
                    .await
            };

            return match write_back.await {
                // If the console lacks ADMIN permission, the lost request fails for the same
                // reason.
                Ok(_) | Err(Error::NoAuth) => Ok(Some(false)),
                Err(error) => Err(error),
            };
        }

        // After more than one change of the ACL, there is no telling whether this change was among
        // them.
        if stat.aversion != self.version.wrapping_add(1) {
            return Ok(None);
        }

        match session.acl(path).await {
            Ok(acl) => Ok(Some(without_hashes(&acl) == without_hashes(&self.acl))),
            // The ACL has changed exactly once, and now the console may not read it. The change is
            // taken to be this one, whose new ACL may have removed the console's access.
            Err(Error::NoAuth) => Ok(Some(true)),
            Err(error) => Err(error),
        }
    }
}

fn without_hashes(acl: &[AclEntry]) -> Vec<AclEntry> {
    let mut acl = acl.to_vec();
    acl.iter_mut().for_each(AclEntry::remove_password_hash);
    acl
}
