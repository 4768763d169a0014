//! How a library reacts when one of its znodes is deleted.

use zooscope_protocol::fact::Guidance;

pub(super) const NO_UNIQUE_NAMES: Guidance = Guidance::Description(
    "The next holder's znode could have the same name and be mistaken for this one. If names are never used twice, set \
     `members` and `unique_names` in its setting. If they contain a sequence number, add the group `sequence` to `members`.",
);

/// How a holder can be released, and how its library reacts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReleaseRule {
    pub(crate) pin: IdentityPin,
    /// Whether the holder can be asked to release the lock, by writing `__REVOKE__` as its data.
    /// The error explains why it cannot.
    pub(crate) revoke: Result<(), Guidance>,
    /// How the old holder reacts to the release.
    pub(crate) reaction: Guidance,
    pub(crate) old_holder: OldHolder,
    /// What happens if the old holder unlocks after it was released. This is `None` if it never
    /// unlocks, or if that was not tested.
    pub(crate) late_release: Option<Guidance>,
    /// How a waiter reacts if its znode is deleted. It explains why waiters are never deleted.
    pub(crate) waiter_deleted: Guidance,
}

/// The consequence of a release for the old holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OldHolder {
    NotTold,
    Unknown,
}

/// The way in which a release avoids deleting a newer znode with the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IdentityPin {
    /// The znode's name is never used twice.
    UniqueName,
    /// The znode's name is never used twice while its parent exists. So the console writes the
    /// parent's own data back to it, and the transaction checks the new version. That check fails
    /// if the parent was recreated in the meantime.
    Parent,
    /// The znode's name may be reused, so the console writes the znode's own data back and compares
    /// the stat.
    Touch,
    /// The znode's name may be reused, and clients may watch the znode. A write would use up their
    /// watches, and they would miss the deletion. So the console only reads the znode again just
    /// before deleting it.
    Reread,
    /// The znode is never deleted, because the consequences are unknown or harmful.
    Never,
}

impl ReleaseRule {
    /// The defaults: the old holder doesn't notice the release, and a name is unique in its
    /// directory.
    pub(super) const COMMON: Self = Self {
        pin: IdentityPin::Parent,
        old_holder: OldHolder::NotTold,
        ..Self::UNKNOWN
    };

    pub(crate) const UNKNOWN: Self = Self {
        pin: IdentityPin::Never,
        revoke: Err(Guidance::Description(
            "There is no known way to ask a holder of this recipe to release.",
        )),
        reaction: Guidance::Untried {
            known: "The old holder may continue as if it held the lock.",
            untried: "a release with this application",
            check: "its log afterwards",
        },
        old_holder: OldHolder::Unknown,
        late_release: None,
        waiter_deleted: Guidance::Untried {
            known: "",
            untried: "deleting such a znode",
            check: "that client's log",
        },
    };

    pub(super) const GROUP_MEMBER: Self = Self {
        revoke: Err(Guidance::Description(
            "It is a member of a group and holds nothing that it could release.",
        )),
        waiter_deleted: Guidance::Tried(
            "Its client may create it again within a second, as Curator's GroupMember does, or leave the group without noticing.",
        ),
        ..Self::UNKNOWN
    };
}
