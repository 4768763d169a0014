//! Reads ACLs for a plan, and finds out what they allow the console.
//!
//! Only the server knows all identities of a session: its address, its certificate, a mapped Kerberos name, a super user. So if an ACL
//! is not open, the console sends a transaction that cannot succeed, because it creates the same znode twice. The first write that
//! ZooKeeper refuses shows which permission is missing. Nothing is changed, and no watch fires.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use futures::future::join_all;
use zooscope_cluster::zookeeper::{CommitError, Credentials, Error, SessionHandle, Write};
use zooscope_model::RequestLimit;
use zooscope_protocol::action::CreateMode;
use zooscope_protocol::{AclEntry, Refusal, Stat, ZnodePath};

use crate::actions::acl::digest_id;
use crate::actions::change::Acl;
use crate::actions::executor::open_session;
use crate::actions::transaction::request_refusal;
use crate::actions::{ActionContext, commit_marker};

pub(super) const READ: u32 = 1;
pub(super) const CREATE: u32 = 4;
pub(super) const DELETE: u32 = 8;
pub(super) const ADMIN: u32 = 16;

/// Each trial is an entry in ZooKeeper's transaction log.
const MAX_TRIALS: usize = 2_000;
/// Requests that are sent together share their system calls. A server throttles all clients above 1,000 outstanding requests
/// (`globalOutstandingLimit`).
const ACL_BURST: usize = 400;
const TRIAL_NAME: &str = "zooscope-trial";

/// The checks of one plan in one cluster, on a session with the permissions for actions.
#[derive(Debug)]
pub(super) struct Preflight {
    pub(super) session: SessionHandle,
    /// The id of the console's own password in the scheme `digest`.
    own_digest: Option<String>,
    acls: HashMap<ZnodePath, Result<(Acl, Stat), Error>>,
    /// Most znodes share a few ACLs.
    distinct_acls: HashSet<Acl>,
    /// By the entries that have the permission.
    trials: HashMap<Vec<AclEntry>, Option<bool>>,
    /// Whether the server accepts ACLs with a scheme.
    schemes: HashMap<String, bool>,
    directories: HashMap<ZnodePath, DirectoryRights>,
    /// A directory in which the console may create the znodes of a trial.
    trial_parent: Option<ZnodePath>,
}

/// The permissions of the console for the children of a znode.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct DirectoryRights {
    pub(super) create: bool,
    pub(super) delete: bool,
}

impl Preflight {
    pub(super) async fn open(context: &ActionContext) -> Result<Self, Refusal> {
        let config = &context.cluster.config;
        let session = open_session(config).await.map_err(request_refusal)?;

        let own_digest = match &config.action_access.credentials {
            Some(Credentials::Digest { user, password }) => {
                Some(digest_id(user, password.expose()))
            }
            _ => None,
        };

        Ok(Self {
            session,
            own_digest,
            acls: HashMap::new(),
            distinct_acls: HashSet::new(),
            trials: HashMap::new(),
            schemes: HashMap::new(),
            directories: HashMap::new(),
            trial_parent: None,
        })
    }

    pub(super) fn limit(&self) -> RequestLimit {
        self.session.limit()
    }

    /// Reads the ACLs that are not known yet, several at a time.
    pub(super) async fn read_acls(&mut self, mut paths: Vec<ZnodePath>) -> Result<(), Refusal> {
        paths.retain(|path| !self.acls.contains_key(path));
        self.acls.reserve(paths.len());

        let session = self.session.clone();
        for chunk in paths.chunks(ACL_BURST) {
            let reads = chunk.iter().map(|path| session.acl_and_stat(path));
            let answers = join_all(reads).await;

            for (path, answer) in chunk.iter().zip(answers) {
                let answer = match answer {
                    Ok((acl, stat)) => Ok((self.shared(acl), stat)),
                    Err(error @ (Error::NoNode | Error::NoAuth)) => Err(error),
                    Err(error) => return Err(request_refusal(error)),
                };
                self.acls.insert(path.clone(), answer);
            }
        }

        Ok(())
    }

    /// The inner error is `NoNode` or `NoAuth`.
    pub(super) async fn acl(
        &mut self,
        path: &ZnodePath,
    ) -> Result<Result<(Acl, Stat), Error>, Refusal> {
        if !self.acls.contains_key(path) {
            self.read_acls(vec![path.clone()]).await?;
        }

        Ok(self.acls.get(path).cloned().unwrap_or(Err(Error::NoNode)))
    }

    pub(super) fn shared(&mut self, acl: Vec<AclEntry>) -> Acl {
        if let Some(known) = self.distinct_acls.get(acl.as_slice()) {
            return known.clone();
        }

        let acl: Acl = Arc::from(acl);
        self.distinct_acls.insert(acl.clone());
        acl
    }

    /// The rights in an existing znode. None if it is missing.
    pub(super) async fn directory(&mut self, path: &ZnodePath) -> Result<DirectoryRights, Refusal> {
        if let Some(rights) = self.directories.get(path) {
            return Ok(*rights);
        }

        let acl = self.acl(path).await?.ok();
        let is_granted = |permission| {
            let acl = acl.as_ref();
            acl.is_some_and(|(acl, _)| self.names_console(acl, permission))
        };

        let rights = if is_granted(CREATE) && is_granted(DELETE) {
            DirectoryRights {
                create: true,
                delete: true,
            }
        } else {
            Box::pin(self.try_directory(path)).await?
        };

        if rights.create {
            self.trial_parent.get_or_insert_with(|| path.clone());
        }
        self.directories.insert(path.clone(), rights);
        Ok(rights)
    }

    /// Whether a znode with this ACL would grant a permission to the console. `None` if that cannot be tried.
    pub(super) async fn grants(
        &mut self,
        acl: &[AclEntry],
        permission: u32,
    ) -> Result<Option<bool>, Refusal> {
        if self.names_console(acl, permission) {
            return Ok(Some(true));
        }

        // ZooKeeper matches identities in the same way for all permissions, so the trial can use one that transactions check.
        let granting = acl
            .iter()
            .filter(|entry| entry.permissions & permission != 0);
        let entries: Vec<AclEntry> = granting
            .map(|entry| AclEntry {
                permissions: CREATE,
                ..entry.clone()
            })
            .collect();

        if let Some(known) = self.trials.get(&entries) {
            return Ok(*known);
        }
        if self.trials.len() >= MAX_TRIALS {
            return Ok(None);
        }

        let is_granted = Box::pin(self.try_acl(entries.clone())).await?;
        self.trials.insert(entries, is_granted);
        Ok(is_granted)
    }

    /// The first scheme of an ACL that the server refuses. It knows others than its built-in ones only if they are configured.
    pub(super) async fn unknown_scheme(
        &mut self,
        acl: &[AclEntry],
    ) -> Result<Option<String>, Refusal> {
        let is_builtin = |scheme: &str| matches!(scheme, "world" | "digest" | "ip");

        for entry in acl.iter().filter(|entry| !is_builtin(&entry.scheme)) {
            if !self.schemes.contains_key(&entry.scheme) && self.schemes.len() < MAX_TRIALS {
                let is_accepted = Box::pin(self.try_scheme(entry)).await?;
                self.schemes.insert(entry.scheme.clone(), is_accepted);
            }

            if self.schemes.get(&entry.scheme) == Some(&false) {
                return Ok(Some(entry.scheme.clone()));
            }
        }

        Ok(None)
    }

    /// If it cannot be tried, the execution shows it.
    async fn try_scheme(&mut self, entry: &AclEntry) -> Result<bool, Refusal> {
        let Some(path) = self.trial_path().await? else {
            return Ok(true);
        };

        let writes = [
            create(&path, Some(vec![entry.clone()])),
            create(&path, None),
        ];
        Ok(self.first_refusal(&writes).await? != (0, Error::InvalidAcl))
    }

    /// A znode that the console may create.
    async fn trial_path(&mut self) -> Result<Option<ZnodePath>, Refusal> {
        for fallback in [commit_marker::parent(), ZnodePath::root()] {
            if self.trial_parent.is_none() {
                self.directory(&fallback).await?;
            }
        }

        let parent = self.trial_parent.as_ref();
        Ok(parent.and_then(|parent| parent.child(TRIAL_NAME).ok()))
    }

    fn names_console(&self, acl: &[AclEntry], permission: u32) -> bool {
        acl.iter().any(|entry| {
            let is_console = match entry.scheme.as_str() {
                "world" => entry.id == "anyone",
                "digest" => self.own_digest.as_ref() == Some(&entry.id),
                _ => false,
            };
            is_console && entry.permissions & permission != 0
        })
    }

    async fn try_directory(&self, path: &ZnodePath) -> Result<DirectoryRights, Refusal> {
        let Ok(child) = path.child(TRIAL_NAME) else {
            return Ok(DirectoryRights::default());
        };

        let writes = [
            create(&child, None),
            Write::Delete(child.clone(), -1),
            create(&child, None),
            create(&child, None),
        ];
        let (index, error) = self.first_refusal(&writes).await?;

        Ok(DirectoryRights {
            // ZooKeeper checks the ACL before the quota (`PrepRequestProcessor`).
            create: index > 0 || matches!(error, Error::QuotaExceeded | Error::NodeExists),
            delete: index > 1,
        })
    }

    async fn try_acl(&mut self, mut acl: Vec<AclEntry>) -> Result<Option<bool>, Refusal> {
        let outer = self.trial_path().await?;
        let inner = outer.as_ref().and_then(|outer| outer.child("child").ok());
        let (Some(outer), Some(inner)) = (outer, inner) else {
            return Ok(None);
        };

        // An ACL cannot be empty.
        acl.push(AclEntry {
            scheme: "world".to_owned(),
            id: "anyone".to_owned(),
            permissions: READ,
        });
        let writes = [
            create(&outer, Some(acl)),
            create(&inner, None),
            create(&inner, None),
        ];

        Ok(match self.first_refusal(&writes).await? {
            (1, Error::NoAuth) => Some(false),
            (1, Error::QuotaExceeded) | (2, _) => Some(true),
            _ => None,
        })
    }

    async fn first_refusal(&self, writes: &[Write]) -> Result<(usize, Error), Refusal> {
        match self.session.commit(writes).await {
            Err(CommitError::Refused { index, source }) => Ok((index, source)),
            Err(CommitError::Failed(error)) => Err(request_refusal(error)),
            Ok(_) => Err(request_refusal(Error::InvalidReply(
                "it created the same znode twice".to_owned(),
            ))),
        }
    }
}

fn create(path: &ZnodePath, acl: Option<Vec<AclEntry>>) -> Write {
    Write::Create {
        path: path.clone(),
        data: None,
        acl,
        mode: CreateMode::Persistent,
    }
}
