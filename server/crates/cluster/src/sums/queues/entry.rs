//! Converts the sums of one queue to and from its entry in a column. The groups follow the other
//! sums, and are left out if they are empty.

use zooscope_model::sums::Groups;

use super::StoredSums;
use crate::sums::stored::{decode_bytes, decode_start, encode};

pub(crate) fn encode_entry(sums: &StoredSums) -> Vec<u8> {
    let mut bytes = encode(sums);
    if let Some(details) = &sums.details
        && details.groups != Groups::default()
    {
        bytes.extend(encode(&details.groups));
    }
    bytes
}

pub(crate) fn decode_entry(bytes: &[u8]) -> rusqlite::Result<StoredSums> {
    let (mut sums, rest) = decode_start::<StoredSums>(bytes)?;
    if let Some(details) = &mut sums.details
        && !rest.is_empty()
    {
        details.groups = decode_bytes(rest)?;
    }
    Ok(sums)
}
