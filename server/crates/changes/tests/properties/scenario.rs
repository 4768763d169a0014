//! Random clusters and requests. There are few names and values, so that the source and the target
//! often have the same paths.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use zooscope_changes::{ADMIN, Acl, CREATE, DELETE, MAX_BATCH_CHANGES, READ, TransferKind, WRITE};
use zooscope_model::Tree;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::{AclSource, DifferentZnodes, SurplusZnodes, Transfer};
use zooscope_protocol::finding::directories::QuotaUnit;
use zooscope_protocol::tree::compare::TreeSource;

use crate::ensemble::{
    ALL, Bytes, CONSOLE, CUSTOM_SCHEME, Ensemble, Quota, Write, acl_entry, open_acl,
};

pub(crate) const TARGET: &str = "target";
const OTHER: &str = "other";

/// The ensembles by the names of their clusters.
pub(crate) type Clusters = BTreeMap<&'static str, Ensemble>;

#[derive(Debug, Clone)]
pub(crate) struct Scenario {
    pub(crate) kind: TransferKind,
    is_between_clusters: bool,
    different: DifferentZnodes,
    surplus: SurplusZnodes,
    acls: AclSource,
    source: Vec<NewZnode>,
    target: Vec<NewZnode>,
    quota: Option<NewQuota>,
    /// The most changes in one transaction.
    pub(crate) batch_size: usize,
}

#[derive(Debug, Clone)]
struct NewZnode {
    /// The segments of the znode's path below the root of the subtree. Missing ancestors are
    /// created without data and with an open ACL.
    names: Vec<&'static str>,
    data: DataKind,
    acl: AclKind,
    is_ephemeral: bool,
    /// The number of children that were created and deleted, which have advanced the znode's
    /// sequence counter.
    deleted_children: i32,
}

#[derive(Debug, Clone, Copy)]
enum DataKind {
    Null,
    Text(&'static str),
    /// Long data. Two such values differ only beyond the prefix that the mirror keeps.
    Long(u8),
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum AclKind {
    Open,
    ConsoleOnly,
    /// Only another user has this permission.
    Without(u32),
    CustomScheme,
}

#[derive(Debug, Clone)]
struct NewQuota {
    top: &'static str,
    unit: QuotaUnit,
    /// The quota's limit minus its usage.
    room: i64,
}

pub(crate) fn scenario(kinds: &'static [TransferKind]) -> impl Strategy<Value = Scenario> {
    let options = (
        select(&[DifferentZnodes::Keep, DifferentZnodes::Replace]),
        select(&[SurplusZnodes::Keep, SurplusZnodes::Delete]),
        select(&[AclSource::Source, AclSource::Inherit]),
    );
    let trees = (vec(znode(), 0..8), vec(znode(), 0..6));
    let quota = prop::option::weighted(0.4, quota());
    let batch_size = select(&[MAX_BATCH_CHANGES, 1, 2, 3]);

    (
        select(kinds),
        any::<bool>(),
        options,
        trees,
        quota,
        batch_size,
    )
        .prop_map(
            |(kind, is_between_clusters, (different, surplus, acls), trees, quota, batch_size)| {
                Scenario {
                    kind,
                    is_between_clusters,
                    different,
                    // The server refuses a move that deletes surplus znodes.
                    surplus: match kind {
                        TransferKind::Move => SurplusZnodes::Keep,
                        TransferKind::Import | TransferKind::Copy => surplus,
                    },
                    acls,
                    source: trees.0,
                    target: trees.1,
                    quota,
                    batch_size,
                }
            },
        )
}

fn znode() -> impl Strategy<Value = NewZnode> {
    let names = vec(select(&["a", "b"]), 0..4);
    let data = prop_oneof![
        4 => select(&["", "x", "y", "long"]).prop_map(DataKind::Text),
        1 => Just(DataKind::Null),
        1 => (0..2_u8).prop_map(DataKind::Long),
    ];
    let is_ephemeral = prop::bool::weighted(0.1);

    (names, data, acl_kind(), is_ephemeral, select(&[0, 0, 0, 2])).prop_map(
        |(names, data, acl, is_ephemeral, deleted_children)| NewZnode {
            names,
            data,
            acl,
            is_ephemeral,
            deleted_children,
        },
    )
}

pub(crate) fn acl_kind() -> impl Strategy<Value = AclKind> {
    prop_oneof![
        10 => Just(AclKind::Open),
        3 => Just(AclKind::ConsoleOnly),
        5 => select(&[READ, WRITE, CREATE, DELETE, ADMIN, ALL]).prop_map(AclKind::Without),
        1 => Just(AclKind::CustomScheme),
    ]
}

fn quota() -> impl Strategy<Value = NewQuota> {
    let top = select(&["/all", "/all/old", "/all/new", "/all/new/top/a"]);
    let unit = select(&[QuotaUnit::Znodes, QuotaUnit::Bytes]);
    (top, unit, -1..5_i64).prop_map(|(top, unit, room)| NewQuota { top, unit, room })
}

impl Scenario {
    /// Copies an open znode with one child over a znode with this ACL.
    pub(crate) fn copy_of_one_child(target_acl: AclKind) -> Self {
        let znode = |names, acl| NewZnode {
            names,
            data: DataKind::Text(""),
            acl,
            is_ephemeral: false,
            deleted_children: 0,
        };

        Self {
            source: vec![znode(vec!["a"], AclKind::Open)],
            target: vec![znode(Vec::new(), target_acl)],
            ..Self::plain(TransferKind::Copy)
        }
    }

    /// Moves one znode inside a subtree that has room for this many more znodes.
    pub(crate) fn move_within_quota(room: i64) -> Self {
        let (top, unit) = ("/all", QuotaUnit::Znodes);

        Self {
            quota: Some(NewQuota { top, unit, room }),
            ..Self::plain(TransferKind::Move)
        }
    }

    fn plain(kind: TransferKind) -> Self {
        Self {
            kind,
            is_between_clusters: false,
            different: DifferentZnodes::Replace,
            surplus: SurplusZnodes::Keep,
            acls: AclSource::Source,
            source: Vec::new(),
            target: Vec::new(),
            quota: None,
            batch_size: MAX_BATCH_CHANGES,
        }
    }

    pub(crate) fn source_cluster(&self) -> &'static str {
        if self.is_between_clusters {
            OTHER
        } else {
            TARGET
        }
    }

    pub(crate) fn request(&self) -> Transfer {
        let from = match self.kind {
            TransferKind::Import => TreeSource::Upload {
                upload: "file".to_owned(),
            },
            TransferKind::Copy | TransferKind::Move => TreeSource::Subtree {
                cluster: Some(self.source_cluster().to_owned()),
                path: source_top(),
            },
        };

        Transfer {
            from,
            to: target_top(),
            different: self.different,
            surplus: self.surplus,
            acls: self.acls,
            merge_items: false,
            allow_reorder: false,
        }
    }

    /// Builds the clusters. The target znode and its parent exist only if the scenario puts znodes
    /// into the target.
    pub(crate) fn clusters(&self) -> Clusters {
        let mut clusters = Clusters::from([(TARGET, Ensemble::new()), (OTHER, Ensemble::new())]);

        let source = clusters.get_mut(self.source_cluster()).unwrap();
        source.knows_custom_scheme = true;
        create_all(source, &source_top());
        for znode in &self.source {
            znode.add_to(source, &source_top());
        }

        let target = clusters.get_mut(TARGET).unwrap();
        for znode in &self.target {
            znode.add_to(target, &target_top());
        }

        if let Some(quota) = &self.quota {
            clusters
                .values_mut()
                .for_each(|ensemble| quota.add_to(ensemble));
        }
        clusters
    }
}

pub(crate) fn source_top() -> ZnodePath {
    ZnodePath::parse("/all/old").unwrap()
}

pub(crate) fn target_top() -> ZnodePath {
    ZnodePath::parse("/all/new/top").unwrap()
}

impl NewZnode {
    /// Adds this znode, replacing any earlier znode at its path. Does nothing if the path is below
    /// an ephemeral znode.
    fn add_to(&self, ensemble: &mut Ensemble, top: &ZnodePath) {
        let path = self
            .names
            .iter()
            .fold(top.clone(), |path, name| path.child(name).unwrap());
        let mut ephemerals = ensemble
            .znodes
            .iter()
            .filter(|(_, znode)| znode.stat.owner().is_some());
        if ephemerals.any(|(ephemeral, _)| path.is_within(ephemeral)) {
            return;
        }

        create_all(ensemble, &path);
        ensemble.apply(Write::SetData(path.clone(), 0, self.data.bytes()));
        if ensemble.unknown_scheme(&self.acl.entries()).is_none() {
            ensemble.apply(Write::SetAcl(path.clone(), 0, self.acl.entries()));
        }

        let stat = &mut ensemble.znodes.get_mut(&path).unwrap().stat;
        // Only a znode that has never had children can be made ephemeral. For any other, each
        // deleted child has raised `cversion` twice: by its creation and by its deletion.
        if self.is_ephemeral && stat.cversion == 0 && path != *top {
            stat.ephemeral_owner = 1;
        } else {
            stat.cversion += 2 * self.deleted_children;
        }
    }
}

fn create_all(ensemble: &mut Ensemble, path: &ZnodePath) {
    if !ensemble.znodes.contains_key(path) {
        create_all(ensemble, &path.parent().unwrap());
        ensemble.apply(Write::Create(
            path.clone(),
            Some(Arc::default()),
            open_acl(),
        ));
    }
}

impl DataKind {
    fn bytes(self) -> Bytes {
        match self {
            Self::Null => None,
            Self::Text(text) => Some(text.as_bytes().into()),
            Self::Long(end) => Some([vec![b'.'; Tree::DATA_BYTES], vec![end]].concat().into()),
        }
    }
}

impl AclKind {
    pub(crate) fn entries(self) -> Acl {
        let anyone = |permissions| acl_entry("world", "anyone", permissions);
        let other_user = || acl_entry("digest", "other:b3RoZXI=", ALL);

        match self {
            Self::Open => open_acl(),
            Self::ConsoleOnly => Arc::new([acl_entry("digest", CONSOLE, ALL)]),
            Self::Without(permissions) => Arc::new([anyone(ALL & !permissions), other_user()]),
            Self::CustomScheme => Arc::new([anyone(ALL), acl_entry(CUSTOM_SCHEME, "ana", ALL)]),
        }
    }
}

impl NewQuota {
    fn add_to(&self, ensemble: &mut Ensemble) {
        ensemble.quota = Some(Quota {
            top: ZnodePath::parse(self.top).unwrap(),
            unit: self.unit,
            limit: 0,
        });

        let limit = ensemble.quota_usage().saturating_add_signed(self.room);
        ensemble.quota.as_mut().unwrap().limit = limit;
    }
}
