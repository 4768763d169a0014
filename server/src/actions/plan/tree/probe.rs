//! Answers the questions of the planners by asking ZooKeeper: it reads znodes and ACLs, and finds
//! out what the ACLs allow the console to do.
//!
//! Only the server knows all identities of a session: its address, its certificate, a mapped
//! Kerberos name, a super user. So if an ACL is not open, the console runs a *trial*: a transaction
//! that cannot succeed, because it creates the same znode twice. The first write that ZooKeeper
//! refuses shows which permission is missing. Nothing is changed, and no watch fires.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use futures::future::join_all;
use zooscope_changes::{
    Acl, AclAnswer, Answer, CREATE, DELETE, DataAnswer, DirectoryRights, Probe, READ, data_hash,
    marker_directory,
};
use zooscope_cluster::hard_quotas;
use zooscope_cluster::zookeeper::{CommitError, Credentials, Error, SessionHandle, Write};
use zooscope_model::{HardQuota, RequestLimit};
use zooscope_protocol::action::CreateMode;
use zooscope_protocol::{AclEntry, Refusal, Stat, ZnodePath};

use crate::actions::plan::passwords::digest_id;
use crate::actions::session::{ZnodeRead, open_session, read_in_chunks, request_refusal};
use crate::config::Cluster;

/// The limit on trial transactions for one plan. Each of them adds an entry to ZooKeeper's
/// transaction log.
const MAX_TRIALS: usize = 2_000;
/// The number of ACL requests that are sent together, so that they share system calls. An ACL can
/// have 1 MiB, so their replies stay within the 128 MiB that a session may have in flight.
const ACL_BURST: usize = 124;
const TRIAL_NAME: &str = "zooscope-trial";

/// The probe for one plan in one cluster. It uses a session with the permissions for actions, and
/// caches its answers.
#[derive(Debug)]
pub(super) struct ZooKeeperProbe {
    session: SessionHandle,
    /// The ID that the console's own user and password have in the ACL scheme `digest`.
    own_digest: Option<String>,
    acls: HashMap<ZnodePath, AclAnswer>,
    /// One shared copy of each ACL that was read, because most znodes have one of a few ACLs.
    distinct_acls: HashSet<Acl>,
    /// The cached results of trials, keyed by the ACL entries that grant the permission in
    /// question.
    trials: HashMap<Vec<AclEntry>, Option<bool>>,
    /// For each ACL scheme that was tried, whether the server accepts it.
    schemes: HashMap<String, bool>,
    directories: HashMap<ZnodePath, DirectoryRights>,
    /// A directory in which the console may create the znodes of a trial.
    trial_parent: Option<ZnodePath>,
}

impl Probe for ZooKeeperProbe {
    fn limit(&self) -> RequestLimit {
        self.session.limit()
    }

    async fn prefetch_acls(&mut self, mut paths: Vec<ZnodePath>) -> Result<(), Refusal> {
        paths.retain(|path| !self.acls.contains_key(path));
        self.acls.reserve(paths.len());

        let session = self.session.clone();
        for chunk in paths.chunks(ACL_BURST) {
            let reads = chunk.iter().map(|path| session.acl_and_stat(path));
            let answers = join_all(reads).await;

            for (path, answer) in chunk.iter().zip(answers) {
                let answer = match answer {
                    Ok((acl, stat)) => Answer::Found(self.shared(acl), stat),
                    Err(Error::NoNode) => Answer::Missing,
                    Err(Error::NoAuth) => Answer::Forbidden,
                    Err(error) => return Err(request_refusal(error)),
                };
                self.acls.insert(path.clone(), answer);
            }
        }

        Ok(())
    }

    async fn acl(&mut self, path: &ZnodePath) -> Result<AclAnswer, Refusal> {
        if !self.acls.contains_key(path) {
            self.prefetch_acls(vec![path.clone()]).await?;
        }

        Ok(self.acls.get(path).cloned().unwrap_or(Answer::Missing))
    }

    async fn data_hashes(
        &mut self,
        znodes: &[(ZnodePath, i32)],
    ) -> Result<HashMap<ZnodePath, DataAnswer>, Refusal> {
        let mut answers = HashMap::new();
        let add = |path: &ZnodePath, read: ZnodeRead| {
            let answer = match read {
                Ok((data, stat)) => Answer::Found(data_hash(data.as_deref()), stat),
                Err(Error::NoNode) => Answer::Missing,
                Err(_) => Answer::Forbidden,
            };
            answers.insert(path.clone(), answer);
        };

        let read = read_in_chunks(&self.session, znodes, add).await;
        read.map_err(request_refusal)?;
        Ok(answers)
    }

    async fn children(&mut self, path: &ZnodePath) -> Result<Vec<(ZnodePath, Stat)>, Refusal> {
        let names = match self.session.children(path).await {
            Err(Error::NoNode) => Vec::new(),
            names => names.map_err(request_refusal)?,
        };

        let mut children = Vec::new();
        for child in names.iter().filter_map(|name| path.child(name).ok()) {
            let stat = self.session.stat(&child).await.map_err(request_refusal)?;
            children.extend(stat.map(|stat| (child, stat)));
        }
        Ok(children)
    }

    async fn directory_rights(&mut self, path: &ZnodePath) -> Result<DirectoryRights, Refusal> {
        if let Some(rights) = self.directories.get(path) {
            return Ok(*rights);
        }

        let answer = self.acl(path).await?;
        let is_granted = |permission| match &answer {
            Answer::Found(acl, _) => self.names_console(acl, permission),
            Answer::Missing | Answer::Forbidden => false,
        };

        let rights = if is_granted(CREATE) && is_granted(DELETE) {
            DirectoryRights {
                create: true,
                delete: true,
            }
        } else {
            Box::pin(self.try_directory(path)).await?
        };

        let is_ephemeral = matches!(&answer, Answer::Found(_, stat) if stat.owner().is_some());
        if rights.create && !is_ephemeral {
            self.trial_parent.get_or_insert_with(|| path.clone());
        }
        self.directories.insert(path.clone(), rights);
        Ok(rights)
    }

    fn assume_rights(&mut self, path: &ZnodePath, rights: DirectoryRights) {
        self.directories.insert(path.clone(), rights);
    }

    async fn grants(&mut self, acl: &[AclEntry], permission: u32) -> Result<Option<bool>, Refusal> {
        if self.names_console(acl, permission) {
            return Ok(Some(true));
        }

        // ZooKeeper matches identities in the same way for all permissions. The trial can therefore
        // test CREATE, which a transaction checks, in place of `permission`.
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

    async fn unknown_scheme(&mut self, acl: &[AclEntry]) -> Result<Option<String>, Refusal> {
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

    async fn hard_quotas(&mut self, scope: &ZnodePath) -> Result<Vec<HardQuota>, Refusal> {
        let quotas = hard_quotas(&self.session, scope).await;
        quotas.map_err(request_refusal)
    }
}

impl ZooKeeperProbe {
    pub(super) async fn open(config: &Cluster) -> Result<Self, Refusal> {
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

    fn shared(&mut self, acl: Vec<AclEntry>) -> Acl {
        if let Some(known) = self.distinct_acls.get(acl.as_slice()) {
            return known.clone();
        }

        let acl: Acl = Arc::from(acl);
        self.distinct_acls.insert(acl.clone());
        acl
    }

    /// Whether the server knows the scheme of an ACL entry. If no trial is possible, this assumes
    /// that it does, and leaves the answer to the execution.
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

    /// Returns a path at which the console may create the znode of a trial, if it finds one.
    async fn trial_path(&mut self) -> Result<Option<ZnodePath>, Refusal> {
        for fallback in [marker_directory(), ZnodePath::root()] {
            if self.trial_parent.is_none() {
                self.directory_rights(&fallback).await?;
            }
        }

        let parent = self.trial_parent.as_ref();
        Ok(parent.and_then(|parent| parent.child(TRIAL_NAME).ok()))
    }

    /// Returns whether the ACL visibly grants the permission to the console, through `world:anyone`
    /// or its own digest ID. `false` means that only a trial can tell.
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

    /// Runs a trial that creates a child, deletes it, and creates it twice more. A refusal of write
    /// 0 means that CREATE is missing, and one of write 1 that DELETE is missing.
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
            // A quota error also proves the permission, because ZooKeeper checks the ACL before the
            // quota (`PrepRequestProcessor`).
            create: index > 0 || matches!(error, Error::QuotaExceeded | Error::NodeExists),
            delete: index > 1,
        })
    }

    /// Returns whether the ACL grants the console CREATE, or `None` if the trial cannot tell. The
    /// trial creates a znode with this ACL (write 0), and then a child of it twice. Only if write 1
    /// is permitted does the trial fail at the duplicate, write 2.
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

    /// Runs a trial, and returns the index of the write that ZooKeeper refused, with its error.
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
