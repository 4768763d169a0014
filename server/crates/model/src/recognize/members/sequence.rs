//! The number that ZooKeeper appends to the name of a sequential znode.

use crate::tree::Znode;

/// Parses a number: ten digits, or a sign with nine digits or more.
///
/// Source: `String.format("%010d", cversion)` in ZooKeeper's `PrepRequestProcessor` (3.8). The
/// number has 32 bits, and the width of ten includes its sign.
pub(crate) fn parse(text: &str) -> Option<i32> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }

    match (digits.len() == text.len(), digits.len()) {
        (true, 10) => text.parse().ok(),
        (false, 9) => text.parse().ok().filter(|number| *number != 0),
        (false, 10) if !digits.starts_with('0') => text.parse().ok(),
        _ => None,
    }
}

/// Splits a name into its prefix and its number. A single `-` before ten digits belongs to the
/// prefix, so `lock-1000000000` has the prefix `lock-` and a positive number.
pub(crate) fn split(name: &str) -> Option<(&str, i32)> {
    let digits = name.bytes().rev().take_while(u8::is_ascii_digit).count();
    let before = &name[..name.len() - digits];
    let length = match digits {
        9 if before.ends_with('-') => 10,
        10 if before.ends_with("--") => 11,
        10.. => 10,
        _ => return None,
    };
    let (prefix, number) = name.split_at(name.len() - length);
    Some((prefix, parse(number)?))
}

/// Whether this number can have come from the directory's counter. Times and ids also have ten
/// digits, and `order-123456789` looks like a negative number after the counter has overflowed.
pub(crate) fn fits_counter(number: i32, directory: &Znode) -> bool {
    /// How far a number may be ahead of the counter, because the directory's stat may be older than
    /// its children.
    const MAX_COUNTER_LAG: i64 = 10_000;

    let created = i64::from(directory.stat().children_created());
    (0..created + MAX_COUNTER_LAG).contains(&i64::from(number))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequence_number_of_zookeeper_is_parsed() {
        assert_eq!(parse("0000000007"), Some(7));
        assert_eq!(parse("2147483647"), Some(i32::MAX));
        assert_eq!(parse("-000000001"), Some(-1));
        assert_eq!(parse("-2147483648"), Some(i32::MIN));

        for wrong in [
            "",
            "7",
            "2147483648",
            "-000000000",
            "-0000000001",
            "00000000x7",
            "+000000007",
            "00000000007",
        ] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn name_is_split_before_its_number() {
        assert_eq!(split("lock-0000000007"), Some(("lock-", 7)));
        assert_eq!(split("lock-1000000000"), Some(("lock-", 1_000_000_000)));
        assert_eq!(split("lock--000000007"), Some(("lock-", -7)));
        assert_eq!(split("lock--2147483648"), Some(("lock-", i32::MIN)));
        assert_eq!(split("n_0000000000"), Some(("n_", 0)));
        assert_eq!(
            split("x-720576348188183610000000001"),
            Some(("x-72057634818818361", 1))
        );
        assert_eq!(split("lock-7"), None);
        assert_eq!(split("lock-9999999999"), None);
        assert_eq!(split("é000000000"), None);
    }
}
