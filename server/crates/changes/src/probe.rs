//! The questions that a planner asks ZooKeeper, because the mirror cannot answer them.

use std::collections::HashMap;

use zooscope_model::{HardQuota, RequestLimit};
use zooscope_protocol::{AclEntry, Refusal, Stat, ZnodePath};

use crate::acl::Acl;

/// Answers the planner's questions for one plan in one cluster, with the console's own permissions.
/// A probe changes nothing.
///
/// An error means that a request has failed, and ends the planning.
pub trait Probe: Send {
    fn limit(&self) -> RequestLimit;

    /// Reads many ACLs at once, so that [`Self::acl`] needs no request for each of them.
    fn prefetch_acls(
        &mut self,
        paths: Vec<ZnodePath>,
    ) -> impl Future<Output = Result<(), Refusal>> + Send;

    /// Reads the ACL of a znode. The ACL lacks its password hashes unless the console has the ADMIN
    /// permission.
    fn acl(&mut self, path: &ZnodePath) -> impl Future<Output = Result<AclAnswer, Refusal>> + Send;

    /// Reads the data of znodes, and returns its hashes. Each path comes with the expected size of
    /// its data, so that the reads can be split into responses of a bounded size.
    fn data_hashes(
        &mut self,
        znodes: &[(ZnodePath, i32)],
    ) -> impl Future<Output = Result<HashMap<ZnodePath, DataAnswer>, Refusal>> + Send;

    /// Lists the children of a znode. The list is empty if the znode does not exist.
    fn children(
        &mut self,
        path: &ZnodePath,
    ) -> impl Future<Output = Result<Vec<(ZnodePath, Stat)>, Refusal>> + Send;

    /// Returns whether the console may create and delete children of a znode. Both are denied if
    /// the znode does not exist.
    fn directory_rights(
        &mut self,
        path: &ZnodePath,
    ) -> impl Future<Output = Result<DirectoryRights, Refusal>> + Send;

    /// Makes [`Self::directory_rights`] return these rights from now on, because the plan replaces
    /// the ACL of the znode before all its other changes.
    fn assume_rights(&mut self, path: &ZnodePath, rights: DirectoryRights);

    /// Whether a znode with this ACL would grant a permission to the console. `None` if there is no
    /// way to find out.
    fn grants(
        &mut self,
        acl: &[AclEntry],
        permission: u32,
    ) -> impl Future<Output = Result<Option<bool>, Refusal>> + Send;

    /// The first scheme of an ACL that the server refuses. A server knows only its built-in schemes
    /// and those that are configured.
    fn unknown_scheme(
        &mut self,
        acl: &[AclEntry],
    ) -> impl Future<Output = Result<Option<String>, Refusal>> + Send;

    /// The hard quotas that count znodes at or below `scope`.
    fn hard_quotas(
        &mut self,
        scope: &ZnodePath,
    ) -> impl Future<Output = Result<Vec<HardQuota>, Refusal>> + Send;
}

/// The result of reading one znode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer<T> {
    Found(T, Stat),
    Missing,
    /// The znode exists, but its ACL does not allow the read.
    Forbidden,
}

pub type AclAnswer = Answer<Acl>;

/// Contains the [`data_hash`](crate::data_hash) of the data.
pub type DataAnswer = Answer<[u8; 32]>;

/// The permissions of the console for the children of a znode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DirectoryRights {
    pub create: bool,
    pub delete: bool,
}
