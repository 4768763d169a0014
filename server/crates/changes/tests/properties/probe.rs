//! Answers the planners from an ensemble in memory.

use std::collections::HashMap;

use zooscope_changes::{
    AclAnswer, Answer, CREATE, DELETE, DataAnswer, DirectoryRights, Probe, data_hash,
};
use zooscope_model::{HardQuota, RequestLimit};
use zooscope_protocol::{AclEntry, Refusal, Stat, ZnodePath};

use crate::ensemble::{Ensemble, grants};

#[derive(Debug)]
pub(crate) struct MemoryProbe<'a> {
    ensemble: &'a Ensemble,
    assumed_rights: HashMap<ZnodePath, DirectoryRights>,
}

impl<'a> MemoryProbe<'a> {
    pub(crate) fn new(ensemble: &'a Ensemble) -> Self {
        Self {
            ensemble,
            assumed_rights: HashMap::new(),
        }
    }
}

impl Probe for MemoryProbe<'_> {
    fn limit(&self) -> RequestLimit {
        RequestLimit::new(1024 * 1024, &ZnodePath::root())
    }

    async fn prefetch_acls(&mut self, _: Vec<ZnodePath>) -> Result<(), Refusal> {
        Ok(())
    }

    async fn acl(&mut self, path: &ZnodePath) -> Result<AclAnswer, Refusal> {
        Ok(self.ensemble.acl(path))
    }

    async fn data_hashes(
        &mut self,
        znodes: &[(ZnodePath, i32)],
    ) -> Result<HashMap<ZnodePath, DataAnswer>, Refusal> {
        let read = |(path, _): &(ZnodePath, i32)| {
            let answer = match self.ensemble.data(path) {
                Answer::Found(data, stat) => Answer::Found(data_hash(data.as_deref()), stat),
                Answer::Missing => Answer::Missing,
                Answer::Forbidden => Answer::Forbidden,
            };
            (path.clone(), answer)
        };
        Ok(znodes.iter().map(read).collect())
    }

    async fn children(&mut self, path: &ZnodePath) -> Result<Vec<(ZnodePath, Stat)>, Refusal> {
        let below = self.ensemble.subtree(path);
        let children = below.filter(|(child, _)| child.depth() == path.depth() + 1);
        Ok(children
            .map(|(child, znode)| (child.clone(), znode.stat))
            .collect())
    }

    async fn directory_rights(&mut self, path: &ZnodePath) -> Result<DirectoryRights, Refusal> {
        if let Some(rights) = self.assumed_rights.get(path) {
            return Ok(*rights);
        }
        let Some(znode) = self.ensemble.znodes.get(path) else {
            return Ok(DirectoryRights::default());
        };

        // The real probe tests DELETE on a child that it has created, so it reports DELETE only
        // together with CREATE.
        let create = grants(&znode.acl, CREATE);
        let delete = create && grants(&znode.acl, DELETE);
        Ok(DirectoryRights { create, delete })
    }

    fn assume_rights(&mut self, path: &ZnodePath, rights: DirectoryRights) {
        self.assumed_rights.insert(path.clone(), rights);
    }

    async fn grants(&mut self, acl: &[AclEntry], permission: u32) -> Result<Option<bool>, Refusal> {
        Ok(Some(grants(acl, permission)))
    }

    async fn unknown_scheme(&mut self, acl: &[AclEntry]) -> Result<Option<String>, Refusal> {
        Ok(self.ensemble.unknown_scheme(acl).map(str::to_owned))
    }

    async fn hard_quotas(&mut self, scope: &ZnodePath) -> Result<Vec<HardQuota>, Refusal> {
        let Some(quota) = &self.ensemble.quota else {
            return Ok(Vec::new());
        };

        // The quota is reported for the part that it shares with `scope`, which is the deeper of
        // the two paths.
        let path = if scope.is_within(&quota.top) {
            scope
        } else if quota.top.is_within(scope) {
            &quota.top
        } else {
            return Ok(Vec::new());
        };
        Ok(vec![HardQuota {
            path: path.clone(),
            unit: quota.unit,
            limit: quota.limit,
            used: self.ensemble.quota_usage(),
        }])
    }
}
