//! Reads the fields of a request or a reply one by one. The formats are defined in
//! `zookeeper.jute`.

use std::ops::Range;

// These operation codes are from `ZooDefs.OpCode`.
pub(super) const ERROR: i32 = -1;
pub(super) const CREATE: i32 = 1;
pub(super) const DELETE: i32 = 2;
pub(super) const GET_DATA: i32 = 4;
pub(super) const SET_DATA: i32 = 5;
pub(super) const GET_CHILDREN: i32 = 8;
pub(super) const GET_CHILDREN2: i32 = 12;
pub(super) const CHECK: i32 = 13;
pub(super) const MULTI: i32 = 14;
pub(super) const CREATE2: i32 = 15;
pub(super) const CREATE_CONTAINER: i32 = 19;
pub(super) const CREATE_TTL: i32 = 21;
pub(super) const MULTI_READ: i32 = 22;

/// The length of a buffer that is `null`.
pub(super) const NULL_LENGTH: i32 = -1;

/// A cursor over the fields of a message. Its reading methods return `None` at the end of the
/// message.
pub(super) struct Fields<'a> {
    message: &'a mut [u8],
    position: usize,
}

impl<'a> Fields<'a> {
    pub(super) fn new(message: &'a mut [u8]) -> Self {
        Self {
            message,
            position: 0,
        }
    }

    pub(super) fn skip(&mut self, bytes: usize) -> Option<&mut [u8]> {
        let start = self.position;
        self.position = start.checked_add(bytes)?;
        self.message.get_mut(start..self.position)
    }

    pub(super) fn int(&mut self) -> Option<i32> {
        Some(i32::from_be_bytes(*self.skip(4)?.first_chunk()?))
    }

    /// Replaces the number that was just read.
    pub(super) fn replace_int(&mut self, value: i32) {
        self.message[self.position - 4..self.position].copy_from_slice(&value.to_be_bytes());
    }

    /// Skips a buffer and returns its length. This also works for strings, which have the same
    /// format.
    pub(super) fn skip_buffer(&mut self) -> Option<i32> {
        let length = self.int()?;
        self.skip(usize::try_from(length).unwrap_or(0))?;
        Some(length)
    }

    /// Skips a buffer, and turns it into `null` if it contains the given bytes. The range of those
    /// bytes is then added to `unused`, so that the caller can remove it.
    pub(super) fn nullify_buffer(
        &mut self,
        bytes: &[u8],
        unused: &mut Vec<Range<usize>>,
    ) -> Option<()> {
        let length = usize::try_from(self.int()?).unwrap_or(0);
        let range = self.position..self.position.checked_add(length)?;
        if self.message.get(range.clone())? == bytes {
            self.replace_int(NULL_LENGTH);
            unused.push(range);
        }

        self.skip(length).map(drop)
    }

    /// Skips the `done` flag and the error code, which follow the operation code in the header of
    /// each part of a multi. Returns the flag, which is set in the empty part that ends the multi.
    pub(super) fn skip_multi_flags(&mut self) -> Option<bool> {
        let is_done = self.skip(5)?[0] != 0;
        Some(is_done)
    }
}
