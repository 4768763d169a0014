//! Searches the znodes of a tree, page by page. Paths are built only for matches.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::ops::ControlFlow;

use regex::bytes::{Match, Regex, RegexBuilder};
use zooscope_protocol::escape::url_decoded;
use zooscope_protocol::ids::ParseIdError;
use zooscope_protocol::path_pattern::PatternProgress;
use zooscope_protocol::search::{Excerpt, SearchMatch, SearchPage};
use zooscope_protocol::{PathPattern, SessionId, Stat, Timestamp, ZnodePath};

use crate::recognize::members::invalid_regex;
use crate::tree::{Coverage, Tree, Znode};

const MAX_EXCERPT_CHARS: usize = 200;

/// Terms that must all match, for example `timeout path:/app/** size:>100k`.
#[derive(Debug, Clone, Default)]
pub struct SearchQuery {
    paths: Vec<PathPattern>,
    conditions: Vec<Condition>,
    texts: Vec<TextTerm>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("character {position}: {reason}")]
pub struct SearchQueryError {
    /// Where the invalid term starts, from 1.
    pub position: usize,
    reason: String,
}

/// Compares a numeric property of a znode with a limit.
#[derive(Debug, Clone)]
struct Condition {
    number: fn(&Znode, Timestamp) -> u64,
    expected: Ordering,
    limit: u64,
    /// Whether `number` is only a lower bound.
    is_lower_bound: fn(&Znode) -> bool,
}

#[derive(Debug, Clone)]
struct TextTerm {
    pattern: Regex,
    in_names: bool,
    in_data: bool,
}

struct Search<'a, T, R> {
    query: &'a SearchQuery,
    now: Timestamp,
    limit: usize,
    is_time_up: T,
    read_data: R,
    /// The path of the current znode.
    names: Vec<&'a str>,
    page: SearchPage,
}

/// Finds up to `limit` znodes that follow the path `after`, whether or not it still exists. `is_time_up` is called after each znode, and ends
/// the page. `read_data` is called for large znodes whose beginning does not match, and returns all their data, or `None` to skip them.
pub fn search<'a>(
    tree: &'a Tree,
    query: &'a SearchQuery,
    after: Option<&'a ZnodePath>,
    limit: usize,
    now: Timestamp,
    is_time_up: impl FnMut() -> bool,
    read_data: impl FnMut(&ZnodePath) -> Option<Vec<u8>>,
) -> SearchPage {
    let page = SearchPage {
        total: tree.len(),
        ..SearchPage::default()
    };
    let mut search = Search {
        query,
        now,
        limit,
        is_time_up,
        read_data,
        names: Vec::new(),
        page,
    };

    let progress: Vec<_> = query.paths.iter().map(PathPattern::start).collect();
    let last: Vec<&str> = after.iter().flat_map(|path| path.segments()).collect();
    let root = if after.is_none() {
        search.visit(tree.root(), &progress)
    } else {
        ControlFlow::Continue(())
    };

    if root.is_break() || search.visit_below(tree.root(), &progress, &last).is_break() {
        // The last znode has no next page.
        search.page.next = search
            .path()
            .filter(|path| tree.next_path(&ZnodePath::root(), path).is_some());
    }
    search.page
}

impl<'a, T: FnMut() -> bool, R: FnMut(&ZnodePath) -> Option<Vec<u8>>> Search<'a, T, R> {
    /// Visits the znodes below `parent` that follow the relative path `last`.
    fn visit_below(
        &mut self,
        parent: &'a Znode,
        progress: &[PatternProgress],
        last: &[&'a str],
    ) -> ControlFlow<()> {
        let patterns = &self.query.paths;
        let step = |name: &str| -> Vec<PatternProgress> {
            patterns
                .iter()
                .zip(progress)
                .map(|(pattern, progress)| pattern.step(*progress, name))
                .collect()
        };

        if let Some((&name, rest)) = last.split_first()
            && let Some(child) = parent.child(name)
        {
            self.names.push(name);
            self.visit_below(child, &step(name), rest)?;
            self.names.pop();
        }

        // No name is empty.
        for (name, child) in parent.children_after(last.first().copied().unwrap_or_default()) {
            let progress = step(name);
            if progress.iter().any(|progress| progress.is_dead_end()) {
                self.page.searched += child.descendants() + 1;
                continue;
            }

            self.names.push(name);
            self.visit(child, &progress)?;
            if child.child_count() > 0 {
                self.visit_below(child, &progress, &[])?;
            }
            self.names.pop();
        }

        ControlFlow::Continue(())
    }

    fn visit(&mut self, znode: &Znode, progress: &[PatternProgress]) -> ControlFlow<()> {
        self.page.searched += 1;
        let is_included = self
            .query
            .paths
            .iter()
            .zip(progress)
            .all(|(pattern, progress)| pattern.accepts(*progress));

        if is_included
            && self
                .query
                .conditions
                .iter()
                .all(|condition| condition.holds(znode, self.now))
        {
            self.search_texts(znode);
        }
        if znode.is_left_out() {
            self.count_left_out(progress);
        }

        if self.page.items.len() >= self.limit || (self.is_time_up)() {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }

    fn count_left_out(&mut self, progress: &[PatternProgress]) {
        let mut patterns = self.query.paths.iter().zip(progress);
        if !patterns.all(|(pattern, progress)| pattern.accepts_below(*progress)) {
            return;
        }

        if self.page.left_out == 0 {
            self.page.first_left_out = self.path();
        }
        self.page.left_out += 1;
    }

    fn search_texts(&mut self, znode: &Znode) {
        let query = self.query;
        let name = self.names.last().copied().unwrap_or_default();
        let mut data = znode.readable().then(|| Cow::from(znode.data()));
        let mut is_match = query.matches(name, data.as_deref());
        let is_truncated = znode.readable() && znode.stat().data_length > Tree::DATA_BYTES as i32;
        if !is_match && is_truncated && query.may_match(name) {
            match self.path().and_then(|path| (self.read_data)(&path)) {
                Some(read) => {
                    self.page.read += 1;
                    self.page.read_bytes += read.len() as u64;
                    is_match = query.matches(name, Some(&read));
                    data = Some(Cow::from(read));
                }
                None => self.page.truncated += 1,
            }
        }

        if is_match && let Some(path) = self.path() {
            self.page
                .items
                .push(query.describe(path, &znode.stat(), data.as_deref()));
        }
    }

    fn path(&self) -> Option<ZnodePath> {
        ZnodePath::parse(&format!("/{}", self.names.join("/"))).ok()
    }
}

impl SearchQuery {
    /// Each text is a regular expression, which may use a few MiB while it runs.
    const MAX_TEXTS: usize = 10;
    const MAX_REGEX_BYTES: usize = 1024 * 1024;

    /// # Errors
    /// At the first invalid term, with its position in characters.
    pub fn parse(text: &str) -> Result<Self, SearchQueryError> {
        let mut query = Self::default();
        let mut rest = text.trim_start();
        while !rest.is_empty() {
            let position = text[..text.len() - rest.len()].chars().count() + 1;
            let parsed = query.parse_term(rest);
            rest = parsed
                .map_err(|reason| SearchQueryError { position, reason })?
                .trim_start();
        }

        Ok(query)
    }

    /// Adds the first term of a text, and returns the rest.
    fn parse_term<'a>(&mut self, text: &'a str) -> Result<&'a str, String> {
        const KEYS: [&str; 9] = [
            "path", "name", "data", "size", "children", "below", "older", "newer", "owner",
        ];

        let (key, value) = text
            .split_once(':')
            .filter(|(key, _)| KEYS.contains(key))
            .unwrap_or(("", text));
        let is_text = matches!(key, "" | "name" | "data");
        if is_text && let Some((pattern, rest)) = split_regex(value) {
            self.add_text(key, &mut RegexBuilder::new(pattern))?;
            return Ok(rest);
        }

        let (word, rest) = split_word(value);
        let is_bare = key.is_empty() && !value.starts_with('"');
        if key == "path" || (is_bare && word.starts_with('/')) {
            self.paths
                .push(PathPattern::parse_filter(word).map_err(|error| error.to_string())?);
        } else if is_bare && word == "ephemeral" {
            let is_ephemeral = Condition::exact(owner, Ordering::Greater, 0);
            self.conditions.push(is_ephemeral);
        } else if is_text {
            self.add_text(
                key,
                RegexBuilder::new(&word_pattern(word)).case_insensitive(true),
            )?;
        } else {
            self.conditions.push(Condition::parse(key, word)?);
        }

        Ok(rest)
    }

    fn add_text(&mut self, key: &str, pattern: &mut RegexBuilder) -> Result<(), String> {
        if self.texts.len() == Self::MAX_TEXTS {
            return Err(format!(
                "search for at most {} words; put a phrase in quotes",
                Self::MAX_TEXTS
            ));
        }

        let pattern =
            pattern
                .size_limit(Self::MAX_REGEX_BYTES)
                .build()
                .map_err(|error| match error {
                    regex::Error::CompiledTooBig(_) => {
                        "the regular expression is too large; use smaller repetitions".to_owned()
                    }
                    error => invalid_regex(&error),
                })?;
        self.texts.push(TextTerm {
            pattern,
            in_names: key != "data",
            in_data: key != "name",
        });

        Ok(())
    }

    /// Whether all texts occur in the name or in the data. `data` is `None` if it may not be read.
    fn matches(&self, name: &str, data: Option<&[u8]>) -> bool {
        self.texts
            .iter()
            .all(|text| text.is_in_name(name) || data.is_some_and(|data| text.is_in_data(data)))
    }

    /// Whether a znode with this name matches if it has the right data.
    fn may_match(&self, name: &str) -> bool {
        self.texts
            .iter()
            .all(|text| text.in_data || text.is_in_name(name))
    }

    fn describe(&self, path: ZnodePath, stat: &Stat, data: Option<&[u8]>) -> SearchMatch {
        let find = |is_searched: fn(&&TextTerm) -> bool, bytes: &[u8], max_before| {
            let found = self
                .texts
                .iter()
                .filter(is_searched)
                .find_map(|text| text.pattern.find(bytes))?;
            Some(excerpt(bytes, &found, max_before))
        };

        let in_name = |name: &str| find(|text| text.in_names, name.as_bytes(), MAX_EXCERPT_CHARS);
        let decoded = url_decoded(path.name()).and_then(|name| in_name(&name));

        SearchMatch {
            name: decoded.or_else(|| in_name(path.name())),
            data: data.and_then(|data| find(|text| text.in_data, data, 30)),
            size: stat.data_length,
            changed: stat.mtime,
            path,
        }
    }
}

impl TextTerm {
    fn is_in_name(&self, name: &str) -> bool {
        let matches = |name: &str| self.pattern.is_match(name.as_bytes());
        self.in_names && (matches(name) || url_decoded(name).is_some_and(|name| matches(&name)))
    }

    fn is_in_data(&self, data: &[u8]) -> bool {
        self.in_data && self.pattern.is_match(data)
    }
}

impl Condition {
    fn exact(number: fn(&Znode, Timestamp) -> u64, expected: Ordering, limit: u64) -> Self {
        Self {
            number,
            expected,
            limit,
            is_lower_bound: |_| false,
        }
    }

    fn parse(key: &str, value: &str) -> Result<Self, String> {
        let count = |number: fn(&Znode, Timestamp) -> u64, is_lower_bound: fn(&Znode) -> bool| {
            let (expected, limit) = parse_comparison(value).ok_or_else(|| {
                format!("write a number, for example `{key}:>1000` or `{key}:<10k`")
            })?;
            Ok(Self {
                number,
                expected,
                limit,
                is_lower_bound,
            })
        };

        let age = |expected| {
            let age = humantime::parse_duration(value)
                .map_err(|_| format!("write an age, for example `{key}:30d` or `{key}:1h`"))?;
            let limit = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
            Ok(Self::exact(
                |znode, now| znode.stat().mtime.millis_until(now),
                expected,
                limit,
            ))
        };

        match key {
            "size" => count(
                |znode, _| u64::try_from(znode.stat().data_length).unwrap_or_default(),
                |_| false,
            ),
            "children" => count(|znode, _| children(znode), has_uncounted_children),
            "below" => count(
                |znode, _| znode.descendants().max(children(znode)),
                Znode::is_partial,
            ),
            "older" => age(Ordering::Greater),
            "newer" => age(Ordering::Less),
            _ => {
                let session = SessionId::from_any_base(value)
                    .ok_or_else(|| ParseIdError::SessionId.to_string())?;
                Ok(Self::exact(owner, Ordering::Equal, session.0 as u64))
            }
        }
    }

    fn holds(&self, znode: &Znode, now: Timestamp) -> bool {
        let is_decidable = self.expected == Ordering::Greater || !(self.is_lower_bound)(znode);
        is_decidable && (self.number)(znode, now).cmp(&self.limit) == self.expected
    }
}

/// A session id also matches in the other base: Solr writes it as a decimal number into the names of its candidates.
fn word_pattern(word: &str) -> String {
    const MIN_SESSION_CHARS: usize = 16;

    let literal = regex::escape(word);
    match SessionId::from_any_base(word) {
        Some(SessionId(id)) if word.len() >= MIN_SESSION_CHARS => format!("{literal}|{id}|{id:x}"),
        _ => literal,
    }
}

/// Includes the children that are left out, as far as their number is known.
fn children(znode: &Znode) -> u64 {
    match znode.coverage() {
        Coverage::LeftOut => u64::try_from(znode.stat().num_children).unwrap_or_default(),
        Coverage::Full | Coverage::LeftOutUncounted => znode.child_count() as u64,
    }
}

fn has_uncounted_children(znode: &Znode) -> bool {
    let is_counted = znode.coverage() == Coverage::LeftOut && znode.stat().is_known();
    znode.is_left_out() && !is_counted
}

/// 0 if the znode is not ephemeral.
fn owner(znode: &Znode, _: Timestamp) -> u64 {
    znode.stat().ephemeral_owner as u64
}

/// Parses `>100k`, `<2m` or `0`.
fn parse_comparison(text: &str) -> Option<(Ordering, u64)> {
    let (expected, number) = match text.split_at_checked(1)? {
        (">", number) => (Ordering::Greater, number),
        ("<", number) => (Ordering::Less, number),
        _ => (Ordering::Equal, text),
    };
    let (digits, unit) = match number.strip_suffix(['k', 'K']) {
        Some(digits) => (digits, 1_000),
        None => number
            .strip_suffix(['m', 'M'])
            .map_or((number, 1), |digits| (digits, 1_000_000)),
    };
    Some((expected, digits.parse::<u64>().ok()?.checked_mul(unit)?))
}

/// Splits `/regex/ rest`. A slash in a regular expression is written `\/`, which distinguishes it from a path.
fn split_regex(text: &str) -> Option<(&str, &str)> {
    let body = text.strip_prefix('/')?;
    let mut is_escaped = false;
    let end = body.find(|c| {
        let is_end = c == '/' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_end
    })?;

    let pattern = &body[..end];
    let rest = &body[end + 1..];
    (end > 0 && (rest.is_empty() || rest.starts_with(char::is_whitespace)))
        .then_some((pattern, rest))
}

/// Splits `word rest` or `"several words" rest`.
fn split_word(text: &str) -> (&str, &str) {
    match text.strip_prefix('"') {
        Some(phrase) => phrase.split_once('"').unwrap_or((phrase, "")),
        None => text.split_at(text.find(char::is_whitespace).unwrap_or(text.len())),
    }
}

fn excerpt(bytes: &[u8], found: &Match<'_>, max_before: usize) -> Excerpt {
    let before = String::from_utf8_lossy(&bytes[..found.start()]);
    let skipped = before.chars().count().saturating_sub(max_before);
    let mut left = MAX_EXCERPT_CHARS;

    let mut take = |text: &str, skipped| {
        let taken: String = text.chars().skip(skipped).take(left).collect();
        left -= taken.chars().count();
        taken
    };

    Excerpt {
        before: take(&before, skipped),
        matched: take(&String::from_utf8_lossy(found.as_bytes()), 0),
        after: take(&String::from_utf8_lossy(&bytes[found.end()..]), 0),
    }
}
