//! Removes from an answer what its reader may not see.

use std::net::IpAddr;

use crate::{LockKind, PathPattern, QueueKind, SessionId, Timestamp, ZnodePath, Zxid};

/// The znodes that a user, or a receiver of alerts, may see.
pub trait Reader {
    /// Whether nothing is hidden or masked.
    fn is_unrestricted(&self) -> bool;

    /// Whether the reader may know that the znode exists.
    fn can_see(&self, path: &ZnodePath) -> bool;

    /// Whether the reader may see the data of the znode. False for a hidden znode.
    fn can_see_data(&self, path: &ZnodePath) -> bool;

    /// Whether no child of the znode can be hidden, so that the reader may know their number.
    fn can_see_children(&self, _: &ZnodePath) -> bool {
        self.is_unrestricted()
    }

    /// Like [`Self::can_see`], for the path of a lock or the pattern of a family, which may stand for a hidden lock.
    fn can_see_locks(&self, path: &ZnodePath) -> bool {
        match path.parent().filter(|_| path.name().contains('*')) {
            Some(parent) => self.can_see_children(&parent),
            None => self.can_see(path),
        }
    }

    /// Whether nothing at or below the znode can be hidden or masked.
    fn can_see_all_data(&self, _: &ZnodePath) -> bool {
        self.is_unrestricted()
    }
}

/// The disk as a reader: it sees every znode, but not the data of those that match a pattern.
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

/// Implements [`Redact`] for answers that are made only from what the reader may see, such as a restricted revision. Their totals
/// would reveal hidden rows if these were removed afterwards.
pub(crate) use nothing_to_redact as already_restricted;

nothing_to_redact!(bool, i32, i64, u8, u16, u32, u64, IpAddr);
nothing_to_redact!(LockKind, QueueKind, SessionId, Timestamp, Zxid);
