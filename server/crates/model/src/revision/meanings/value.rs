//! Shortens the data of a znode, or the difference between two of its versions, so that it fits
//! into part of a line.

use zooscope_protocol::history::event::Value;

use crate::saturating_u32;

const MAX_CHARS: usize = 60;
const MAX_CONTEXT_CHARS: usize = 30;

/// Returns the beginning of the data, or `None` if the data is empty or binary.
pub(super) fn start(data: &[u8]) -> Option<Value> {
    // A character has at most four bytes, so this head has at least twice as many characters as are
    // shown. The cut may fall in the middle of a character, so up to three invalid bytes at the cut
    // do not make the data binary.
    let head = &data[..data.len().min(8 * MAX_CHARS)];
    let text = head.utf8_chunks().next()?.valid();
    let is_text =
        text.len() == head.len() || (head.len() < data.len() && text.len() + 4 > head.len());

    (is_text && !is_binary(text)).then(|| Value::Whole(shortened(text)))
}

/// Returns the part in which two versions of the data differ, or `None` if either is binary.
pub(super) fn difference(old: &[u8], new: &[u8]) -> Option<Value> {
    if old == new {
        return Some(Value::Unchanged);
    }
    let text = |data| str::from_utf8(data).ok().filter(|text| !is_binary(text));
    let (old, new) = (text(old)?, text(new)?);

    // A field is the text up to a comma or a line break. If no field was added or removed, only the
    // first differing field is shown, and `others` counts the other differing ones. Otherwise the
    // whole texts are compared.
    let fields = |text| str::split_inclusive(text, [',', '\n']);
    let (old, new, others) = if fields(old).count() == fields(new).count() {
        let mut differing = fields(old).zip(fields(new)).filter(|(old, new)| old != new);
        let (old, new) = differing.next()?;
        (old, new, differing.count())
    } else {
        (old, new, 0)
    };

    // Strip the words that both versions have in common at the start and at the end.
    let (old, new) = (words(old), words(new));
    let is_equal = |(old, new): &(&&str, &&str)| old == new;
    let prefix = old.iter().zip(&new).take_while(is_equal).count();
    let (removed, added) = (&old[prefix..], &new[prefix..]);
    let ends = removed.iter().rev().zip(added.iter().rev());
    let suffix = ends.take_while(is_equal).count();

    let mut common = old[..prefix].concat();
    let removed = removed[..removed.len() - suffix].concat();
    let added = added[..added.len() - suffix].concat();

    // If both words begin with the same long prefix, move it into the context. Otherwise shortening
    // would cut off the difference.
    let pairs = removed.chars().zip(added.chars());
    let start: String = pairs.map_while(|(a, b)| (a == b).then_some(a)).collect();
    let is_long = start.chars().count() > MAX_CHARS / 2;
    let cut = if is_long { start.len() } else { 0 };
    common.push_str(&start[..cut]);

    Some(Value::Difference {
        context: context(&common),
        removed: changed_part(&removed[cut..]),
        added: changed_part(&added[cut..]),
        others: saturating_u32(others),
    })
}

/// Shortens a changed part. A part that is only white space would be invisible, so it is quoted.
fn changed_part(text: &str) -> String {
    if !text.is_empty() && text.trim().is_empty() {
        return format!("\"{}\"", shortened(&text.escape_debug().to_string()));
    }
    shortened(text)
}

fn is_binary(text: &str) -> bool {
    text.chars().any(|c| c.is_control() && !c.is_whitespace())
}

/// Splits a text into values and the single characters between them. Comparing whole values shows
/// `10` → `100` rather than an added `0`. A time of day counts as one value.
fn words(text: &str) -> Vec<&str> {
    let is_separator = |c: char| c.is_whitespace() || ",:=;{}[]<>".contains(c);

    let mut words = Vec::new();
    let mut start = 0;
    for (index, separator) in text.match_indices(is_separator) {
        let is_digit = |c: char| c.is_ascii_digit();
        if separator == ":"
            && text[..index].ends_with(is_digit)
            && text[index + 1..].starts_with(is_digit)
        {
            continue;
        }

        words.extend([&text[start..index], separator]);
        start = index + separator.len();
    }
    words.push(&text[start..]);

    words.retain(|word| !word.is_empty());
    words
}

/// Returns the text that is shown before a difference: the end of `prefix`, from the start of its
/// last field.
fn context(prefix: &str) -> String {
    let field = prefix.rsplit([',', '\n', '{']).next().unwrap_or_default();
    let field = field.trim_start();

    match field.char_indices().rev().nth(MAX_CONTEXT_CHARS) {
        Some((index, _)) => format!("…{}", &field[index..]),
        None => field.to_owned(),
    }
}

/// Shortens a text to one line, and replaces each run of white space with one space.
fn shortened(text: &str) -> String {
    let mut short = String::new();
    let mut length = 0;

    for c in text
        .chars()
        .map(|c| if c.is_whitespace() { ' ' } else { c })
    {
        if c == ' ' && short.ends_with(' ') {
            continue;
        }
        if length == MAX_CHARS {
            short.push('…');
            break;
        }
        short.push(c);
        length += 1;
    }
    short
}
