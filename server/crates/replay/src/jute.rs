//! Decodes Jute, ZooKeeper's serialization, from a slice. Numbers are big-endian.

/// The longest record or field. ZooKeeper's own limit, `jute.maxbuffer`, is 1 MiB unless it was
/// raised.
pub(crate) const MAX_LENGTH: usize = 256 * 1024 * 1024;

pub(crate) const NULL_LENGTH: i32 = -1;

/// A decoder that holds the remaining bytes. Each method returns `None` if those bytes don't begin
/// with a valid value of its type.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Jute<'a>(pub(crate) &'a [u8]);

impl<'a> Jute<'a> {
    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (value, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*value)
    }

    pub(crate) fn bool(&mut self) -> Option<bool> {
        self.array().map(|[byte]| byte != 0)
    }

    pub(crate) fn i32(&mut self) -> Option<i32> {
        self.array().map(i32::from_be_bytes)
    }

    pub(crate) fn i64(&mut self) -> Option<i64> {
        self.array().map(i64::from_be_bytes)
    }

    pub(crate) fn buffer(&mut self) -> Option<&'a [u8]> {
        let length = length(self.i32()?)?;
        let (value, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(value)
    }

    /// The data of a znode, and whether it is null.
    pub(crate) fn data(&mut self) -> Option<(&'a [u8], bool)> {
        let is_null = self.0.starts_with(&NULL_LENGTH.to_be_bytes());
        Some((self.buffer()?, is_null))
    }

    pub(crate) fn path(&mut self) -> Option<&'a str> {
        str::from_utf8(self.buffer()?)
            .ok()
            .filter(|path| path.starts_with('/'))
    }

    /// Checks each item of a list, and returns the bytes of all items.
    pub(crate) fn list<T>(&mut self, item: impl Fn(&mut Self) -> Option<T>) -> Option<&'a [u8]> {
        let count = length(self.i32()?)?;
        let items = self.0;

        for _ in 0..count {
            item(self)?;
        }
        Some(&items[..items.len() - self.0.len()])
    }
}

/// Validates the stored length of a buffer or list. A null buffer or list has length 0.
pub(crate) fn length(stored: i32) -> Option<usize> {
    match stored {
        NULL_LENGTH => Some(0),
        _ => usize::try_from(stored)
            .ok()
            .filter(|&length| length <= MAX_LENGTH),
    }
}
