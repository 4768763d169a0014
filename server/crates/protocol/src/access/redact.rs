//! Redaction: removes the paths and the data that a reader may not see from an answer.

use std::net::IpAddr;

use crate::{LockKind, PathPattern, QueueKind, SessionId, Timestamp, ZnodePath, Zxid};

/// The audience of an answer: a user, or a receiver of alerts. The policy can *hide* a znode from a
/// reader, who then must not learn that it exists, or *mask* it, which withholds only its data.
pub trait Reader: Sync {
    /// Whether nothing is hidden or masked.
    fn is_unrestricted(&self) -> bool;

    /// Whether the reader may know that the znode exists.
    fn can_see(&self, path: &ZnodePath) -> bool;

    /// Whether the reader may see the data of the znode. False for a hidden znode.
    fn can_see_data(&self, path: &ZnodePath) -> bool;

    /// Returns whether all children of the znode are certain to be visible, so that the reader may
    /// know how many there are.
    fn can_see_children(&self, _: &ZnodePath) -> bool {
        self.is_unrestricted()
    }

    /// Like [`Self::can_see`], but also accepts the pattern of a lock family. Such a pattern is
    /// visible only if none of the locks that it stands for can be hidden.
    fn can_see_locks(&self, path: &ZnodePath) -> bool {
        match path.parent().filter(|_| path.name().contains('*')) {
            Some(parent) => self.can_see_children(&parent),
            None => self.can_see(path),
        }
    }

    /// Returns whether the znode and all its descendants are certain to be neither hidden nor
    /// masked.
    fn can_see_all_data(&self, _: &ZnodePath) -> bool {
        self.is_unrestricted()
    }
}

/// The reader for data that is written to disk. This reader sees every znode, but not the data of
/// znodes that match one of the patterns.
#[derive(Debug, Default)]
pub struct Masks(pub Vec<PathPattern>);

impl Reader for Masks {
    fn is_unrestricted(&self) -> bool {
        self.0.is_empty()
    }

    fn can_see(&self, _: &ZnodePath) -> bool {
        true
    }

    fn can_see_data(&self, path: &ZnodePath) -> bool {
        !self.0.iter().any(|pattern| pattern.covers(path))
    }

    fn can_see_children(&self, _: &ZnodePath) -> bool {
        true
    }

    fn can_see_all_data(&self, top: &ZnodePath) -> bool {
        !self.0.iter().any(|pattern| pattern.may_cover_within(top))
    }
}

/// A reader who may see everything.
#[derive(Debug, Clone, Copy)]
pub struct Unrestricted;

impl Reader for Unrestricted {
    fn is_unrestricted(&self) -> bool {
        true
    }

    fn can_see(&self, _: &ZnodePath) -> bool {
        true
    }

    fn can_see_data(&self, _: &ZnodePath) -> bool {
        true
    }
}

/// A value that can remove its hidden paths and masked data. Redacting twice changes nothing more.
///
/// `String` and [`ZnodePath`] don't implement it, so a fact with such a field does not compile.
pub trait Redact {
    fn redact(&mut self, reader: &dyn Reader);
}

impl<T: Redact> Redact for Option<T> {
    fn redact(&mut self, reader: &dyn Reader) {
        if let Some(value) = self {
            value.redact(reader);
        }
    }
}

impl<T: Redact> Redact for Vec<T> {
    fn redact(&mut self, reader: &dyn Reader) {
        for value in self {
            value.redact(reader);
        }
    }
}

impl<T: Redact> Redact for Box<T> {
    fn redact(&mut self, reader: &dyn Reader) {
        T::redact(self, reader);
    }
}

impl<T: Redact, E: Redact> Redact for Result<T, E> {
    fn redact(&mut self, reader: &dyn Reader) {
        match self {
            Ok(value) => value.redact(reader),
            Err(error) => error.redact(reader),
        }
    }
}

/// Implements [`Redact`] for types that contain no path and no data of a znode.
macro_rules! nothing_to_redact {
    ($($name:ty),* $(,)?) => {
        $(impl $crate::access::redact::Redact for $name {
            fn redact(&mut self, _: &dyn $crate::access::redact::Reader) {}
        })*
    };
}
pub(crate) use nothing_to_redact;

/// Implements [`Redact`] as a no-op for answers that are built only from data that the reader may
/// see, such as a revision from which hidden znodes and masked data were already removed. Such
/// answers cannot be redacted afterwards, because their totals would still count the hidden rows.
pub(crate) use nothing_to_redact as already_restricted;

nothing_to_redact!(bool, i32, i64, u8, u16, u32, u64, IpAddr);
nothing_to_redact!(LockKind, QueueKind, SessionId, Timestamp, Zxid);
