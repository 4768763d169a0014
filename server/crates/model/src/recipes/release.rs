//! How a library reacts when one of its znodes is deleted. Most reactions were observed with the real library.

/// How a holder can be released, and how its library reacts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReleaseRule {
    pub(crate) pin: IdentityPin,
    /// Whether the holder can be asked to release, by writing `__REVOKE__` as its data. If not, the reason as a sentence.
    pub(crate) revoke: Result<(), &'static str>,
    /// How the old holder reacts to the release, as a sentence.
    pub(crate) reaction: &'static str,
    pub(crate) old_holder: OldHolder,
    /// The effect of a late release by the old holder, as a sentence. Empty if it never releases.
    pub(crate) late_release: &'static str,
    /// How a waiter reacts if its znode is deleted, as a sentence. It explains why waiters are never deleted.
    pub(crate) waiter_deleted: &'static str,
}

/// The consequence of a release for the old holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OldHolder {
    NotTold,
    /// Its writes through the lock fail.
    Fenced,
    Unknown,
}

/// Guards against deleting a newer znode with the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IdentityPin {
    /// Its name is never used twice.
    UniqueName,
    /// Its name is never used twice while its parent exists, so the parent is pinned.
    Parent,
    /// Its name may be reused: write its own data back and compare the stat.
    Touch,
    /// It is never deleted, because the consequences are unknown or harmful.
    Never,
}

impl ReleaseRule {
    /// The defaults: the old holder doesn't notice the release, and a name is unique in its directory.
    pub(super) const COMMON: Self = Self {
        pin: IdentityPin::Parent,
        revoke: Err("This library does not listen for requests to release."),
        reaction: "",
        old_holder: OldHolder::NotTold,
        late_release: "",
        waiter_deleted: "",
    };

    pub(super) const UNKNOWN: Self = Self {
        pin: IdentityPin::Never,
        revoke: Err("There is no known way to ask a holder of this recipe to release."),
        reaction: "The old holder is not notified: it may continue as if it held the lock.",
        old_holder: OldHolder::Unknown,
        late_release: "",
        waiter_deleted: "It is not known what its application does when its znode is deleted.",
    };

    pub(super) const GROUP_MEMBER: Self = Self {
        revoke: Err("It is a member of a group and holds nothing that it could release."),
        waiter_deleted: "Its client may create it again within a second, as Curator's GroupMember does, or leave the group without \
                         noticing.",
        ..Self::UNKNOWN
    };
}
