//! Converts sums and the keys of clients to and from the bytes in the database.

use rusqlite::Row;
use rusqlite::types::Type;
use serde::{Deserialize, Serialize};

/// Serializes sums or a client key, which cannot fail.
pub(super) fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).unwrap_or_default()
}

/// Deserializes a column of a row.
pub(super) fn decode<'a, T: Deserialize<'a>>(
    row: &'a Row<'_>,
    column: usize,
) -> rusqlite::Result<T> {
    decode_bytes(row.get_ref(column)?.as_blob()?)
}

/// Deserializes a value. A failure is treated as damage to the file.
pub(super) fn decode_bytes<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> rusqlite::Result<T> {
    decode_start(bytes).map(|(value, _)| value)
}

/// Like [`decode_bytes`], but also returns the bytes after the value.
pub(super) fn decode_start<'a, T: Deserialize<'a>>(
    bytes: &'a [u8],
) -> rusqlite::Result<(T, &'a [u8])> {
    postcard::take_from_bytes(bytes).map_err(|error| {
        rusqlite::Error::FromSqlConversionFailure(0, Type::Blob, error.to_string().into())
    })
}
