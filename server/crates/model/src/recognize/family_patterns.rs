//! Computes the pattern that siblings share if their names differ only in a number or an id.

use std::collections::BTreeMap;

use zooscope_protocol::ZnodePath;

use crate::recognize::members::is_uuid;

/// The key of a lock's family: its path with `*` in place of each number or id in its name, such as
/// `/locks/order-*`.
pub fn family_pattern(lock: &ZnodePath) -> ZnodePath {
    let name = lock.name();
    if !name.bytes().any(|byte| byte.is_ascii_digit()) {
        return lock.clone();
    }

    let family = lock
        .parent()
        .and_then(|parent| parent.child(&without_ids(name)).ok());
    family.unwrap_or_else(|| lock.clone())
}

/// Counts similar paths, so that a caller that must forget some paths can start with the most
/// repetitive ones. A *crowd* is a set of paths that differ only in their ids, or that share a
/// parent. Short-lived paths usually come in large crowds.
#[derive(Debug, Default)]
pub(crate) struct Crowds(BTreeMap<String, usize>);

impl Crowds {
    /// Adds a path, and returns how many earlier paths differ from it only in their ids. If there
    /// are none, the path joins the crowd of its parent instead, and the result is the previous
    /// size of that crowd.
    pub(crate) fn rank(&mut self, path: &ZnodePath) -> usize {
        let pattern = without_ids(path.as_str());
        match self.join(&pattern) {
            0 => self.join(pattern.trim_end_matches(|c| c != '/')),
            rank => rank,
        }
    }

    /// Adds one path to a crowd, and returns how many it had before.
    fn join(&mut self, crowd: &str) -> usize {
        let count = self.0.entry(crowd.to_owned());
        *count.and_modify(|count| *count += 1).or_default()
    }
}

/// Replaces each UUID, id and number by `*`.
pub(crate) fn without_ids(name: &str) -> String {
    const UUID_LENGTH: usize = 36;

    let mut result = String::with_capacity(name.len());
    let mut rest = name;
    while let Some(first) = rest.chars().next() {
        let word_length = rest.bytes().take_while(u8::is_ascii_alphanumeric).count();
        let digit_count = rest.bytes().take_while(u8::is_ascii_digit).count();
        let starts_word = !result.ends_with(|last: char| last.is_ascii_alphanumeric());

        let id_length = if rest.get(..UUID_LENGTH).is_some_and(is_uuid) {
            UUID_LENGTH
        } else if starts_word && is_id(&rest[..word_length]) {
            word_length
        } else {
            digit_count
        };

        result.push(if id_length > 0 { '*' } else { first });
        rest = &rest[id_length.max(first.len_utf8())..];
    }

    result
}

/// Whether a word is a hash or a random id. Names such as `s3sync` or `oauth2token` have only one
/// number.
fn is_id(word: &str) -> bool {
    const MIN_HEX_LENGTH: usize = 6;
    const MIN_LENGTH: usize = 8;

    let numbers = word.split(|c: char| !c.is_ascii_digit());
    let number_count = numbers.filter(|number| !number.is_empty()).count();
    let is_hex = word.bytes().all(|byte| byte.is_ascii_hexdigit());

    (is_hex && word.len() >= MIN_HEX_LENGTH && number_count > 0)
        || (word.len() >= MIN_LENGTH && number_count > 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    #[test]
    fn family_replaces_numbers_and_ids() {
        let families = [
            ("/locks/order-17", "/locks/order-*"),
            ("/locks/order17", "/locks/order*"),
            ("/locks/17", "/locks/*"),
            ("/locks/tenant-3:job-44", "/locks/tenant-*:job-*"),
            ("/l/u-abcdefab-0cf9-4763-bbcd-1e94d0ab7deb", "/l/u-*"),
            ("/l/blob_e3b0c44298fc", "/l/blob_*"),
            ("/l/01ARZ3NDEKTSV4RRFFQ69G5FAV", "/l/*"),
            ("/l/größe-2", "/l/größe-*"),
            ("/l/s3sync", "/l/s*sync"),
            ("/l/facade", "/l/facade"),
            ("/app-1/lock", "/app-1/lock"),
            ("/", "/"),
        ];

        for (lock, expected) in families {
            assert_eq!(family_pattern(&path(lock)), path(expected), "{lock}");
        }
    }
}
