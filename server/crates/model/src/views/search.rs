//! Searches the znodes of a tree, page by page. Paths are built only for matches.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::ops::ControlFlow;

use regex::bytes::{Match, Regex, RegexBuilder};
use zooscope_protocol::text::duration::{ParseDurationError, parse_duration};
use zooscope_protocol::text::escape::url_decoded;
use zooscope_protocol::tree::search::{Excerpt, SearchMatch, SearchPage};
use zooscope_protocol::zookeeper::ids::ParseIdError;
use zooscope_protocol::zookeeper::path_pattern::PatternProgress;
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
    /// The terms that look like a path but have no `path:` and no star. If such a znode exists, the
    /// term is a path filter. Otherwise it is searched for as part of a path.
    bare_paths: Vec<(PathPattern, TextTerm)>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("character {position}: {reason}")]
pub struct SearchQueryError {
    /// The position at which the invalid term starts, counted from 1.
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
    /// Whether the term may match the name of an ancestor instead of the znode itself. This is true
    /// for plain words.
    in_ancestors: bool,
    /// The term as a part of a path. Set only for a word that contains a slash.
    path_part: Option<PathPart>,
}

/// Successive segments of a path, such as `gateway/datasource/max`.
#[derive(Debug, Clone)]
struct PathPart {
    /// Matches a name that begins with the last segment. The full path is built only for such
    /// names.
    last: Regex,
    /// Matches a path that contains the segments, with the last segment in the path's final name.
    whole: Regex,
}

/// One bit for each text term of the query.
type TermSet = u16;

struct Search<'a, T, R> {
    query: &'a SearchQuery,
    now: Timestamp,
    limit: usize,
    is_time_up: T,
    read_data: R,
    /// The path of the current znode.
    names: Vec<&'a str>,
    /// The terms that the names of the current znode's ancestors match.
    inherited: TermSet,
    page: SearchPage,
}

/// Finds up to `limit` znodes that follow the path `after`, whether or not that path still exists.
///
/// `is_time_up` is called after each znode, and ends the page by returning true. `read_data` is
/// called for a large znode whose mirrored beginning does not match. It returns the complete data,
/// or `None` to skip the znode.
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
    let query = &query.resolved(tree);
    let mut search = Search {
        query,
        now,
        limit,
        is_time_up,
        read_data,
        names: Vec::new(),
        inherited: 0,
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
        // If the search stopped at the last znode of the tree, there is no next page.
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

        // Note the terms that the name of `parent` matches, so that its descendants need not match
        // them again. This is skipped if the query has only one term, which must match the znode
        // itself.
        let outer = self.inherited;
        let texts = &self.query.texts;
        for (bit, text) in texts.iter().enumerate().filter(|_| texts.len() > 1) {
            if text.in_ancestors && text.is_in_name(&self.names) {
                self.inherited |= 1 << bit;
            }
        }

        // To resume after `last`, first descend along that path without visiting its znodes again.
        // The loop below then continues with the later siblings.
        if let Some((&name, rest)) = last.split_first()
            && let Some(child) = parent.child(name)
        {
            self.names.push(name);
            self.visit_below(child, &step(name), rest)?;
            self.names.pop();
        }

        // No name is empty, so the empty default starts at the first child.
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

        self.inherited = outer;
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
        let mut data = znode.readable().then(|| Cow::from(znode.data()));
        let mut is_match = self.matches(data.as_deref());
        let is_truncated = znode.readable() && znode.stat().data_length > Tree::DATA_BYTES as i32;
        if !is_match && is_truncated && self.may_match() {
            match self.path().and_then(|path| (self.read_data)(&path)) {
                Some(read) => {
                    self.page.read += 1;
                    self.page.read_bytes += read.len() as u64;
                    is_match = self.matches(Some(&read));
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

    /// Whether every text term occurs in the current znode or in the name of an ancestor, and at
    /// least one occurs in the znode itself. `data` is `None` if the data may not be read.
    fn matches(&self, data: Option<&[u8]>) -> bool {
        let is_own = |text: &TextTerm| {
            text.is_in_name(&self.names) || data.is_some_and(|data| text.is_in_data(data))
        };

        let mut open = self.open_texts().peekable();
        match open.peek() {
            Some(_) => open.all(is_own),
            None => self.query.texts.is_empty() || self.query.texts.iter().any(is_own),
        }
    }

    /// Whether the current znode could match, depending on its data.
    fn may_match(&self) -> bool {
        let mut open = self.open_texts();
        open.all(|text| text.in_data || text.is_in_name(&self.names))
    }

    /// Returns the text terms that no ancestor's name matches, and that the current znode must
    /// therefore match itself.
    fn open_texts(&self) -> impl Iterator<Item = &TextTerm> {
        let texts = self.query.texts.iter().enumerate();
        let open = texts.filter(|(bit, _)| self.inherited & (1 << bit) == 0);
        open.map(|(_, text)| text)
    }

    fn path(&self) -> Option<ZnodePath> {
        ZnodePath::parse(&format!("/{}", self.names.join("/"))).ok()
    }
}

impl SearchQuery {
    /// The maximum number of text terms. Each is a regular expression, which may use a few MiB
    /// while it runs.
    const MAX_TEXTS: usize = 10;
    const MAX_REGEX_BYTES: usize = 1024 * 1024;

    /// Parses a query.
    ///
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

    /// Whether the words of the query match a znode of `tree` even without its data.
    pub fn matches_without_data(&self, tree: &Tree, path: &ZnodePath) -> bool {
        let texts = self.resolved(tree).texts;
        let names: Vec<&str> = path.segments().collect();

        let is_own = |text: &TextTerm| text.is_in_name(&names);
        let is_inherited = |text: &TextTerm| {
            text.in_ancestors && (0..names.len()).any(|depth| text.is_in_name(&names[..depth]))
        };
        texts.iter().any(is_own) && texts.iter().all(|text| is_own(text) || is_inherited(text))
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
            self.texts
                .push(self.new_text(key, &mut RegexBuilder::new(pattern))?);
            return Ok(rest);
        }

        let (word, rest) = split_word(value);
        let is_bare = key.is_empty() && !value.starts_with('"');
        if key == "path" || (is_bare && word.starts_with('/')) {
            let pattern = PathPattern::parse_filter(word).map_err(|error| error.to_string())?;
            if is_bare && !word.contains('*') && word.len() > 1 {
                self.bare_paths.push((pattern, self.new_word(key, word)?));
            } else {
                self.paths.push(pattern);
            }
        } else if is_bare && word == "ephemeral" {
            let is_ephemeral = Condition::exact(owner, Ordering::Greater, 0);
            self.conditions.push(is_ephemeral);
        } else if is_text {
            self.texts.push(self.new_word(key, word)?);
        } else {
            self.conditions.push(Condition::parse(key, word)?);
        }

        Ok(rest)
    }

    /// Decides for each bare path whether it is a path filter or a text term, depending on whether
    /// its znode exists in this tree.
    fn resolved(&self, tree: &Tree) -> Self {
        let mut query = self.clone();
        for (pattern, part) in std::mem::take(&mut query.bare_paths) {
            // The filter for a bare path ends in `/**`, so its parent is the path that the user
            // wrote.
            let path = pattern.as_path().parent().unwrap_or_else(ZnodePath::root);
            if tree.get(&path).is_some() || tree.left_out_above(&path).is_some() {
                query.paths.push(pattern);
            } else {
                query.texts.push(part);
            }
        }
        query
    }

    fn new_word(&self, key: &str, word: &str) -> Result<TextTerm, String> {
        let text = self.new_text(
            key,
            RegexBuilder::new(&word_pattern(word)).case_insensitive(true),
        )?;
        let is_plain = key.is_empty();
        Ok(TextTerm {
            in_ancestors: is_plain,
            path_part: is_plain.then(|| PathPart::parse(word)).flatten(),
            ..text
        })
    }

    fn new_text(&self, key: &str, pattern: &mut RegexBuilder) -> Result<TextTerm, String> {
        if self.texts.len() + self.bare_paths.len() == Self::MAX_TEXTS {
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
        Ok(TextTerm {
            pattern,
            in_names: key != "data",
            in_data: key != "name",
            in_ancestors: false,
            path_part: None,
        })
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
        let end_of_part = || {
            let name = path.name().as_bytes();
            let mut parts = self.texts.iter().filter_map(|text| text.path_part.as_ref());
            parts.find_map(|part| Some(excerpt(name, &part.last.find(name)?, 0)))
        };

        SearchMatch {
            name: decoded
                .or_else(|| in_name(path.name()))
                .or_else(end_of_part),
            data: data.and_then(|data| find(|text| text.in_data, data, 30)),
            size: stat.data_length,
            changed: stat.mtime,
            path,
        }
    }
}

impl TextTerm {
    /// Whether the term occurs in the last name of a path, or matches several segments that end in
    /// that name.
    fn is_in_name(&self, names: &[&str]) -> bool {
        let name = names.last().copied().unwrap_or_default();
        let matches = |name: &str| self.pattern.is_match(name.as_bytes());
        let ends_here = |part: &PathPart| {
            part.last.is_match(name.as_bytes())
                && part
                    .whole
                    .is_match(format!("/{}", names.join("/")).as_bytes())
        };

        self.in_names
            && (matches(name)
                || url_decoded(name).is_some_and(|name| matches(&name))
                || self.path_part.as_ref().is_some_and(ends_here))
    }

    fn is_in_data(&self, data: &[u8]) -> bool {
        self.in_data && self.pattern.is_match(data)
    }
}

impl PathPart {
    /// Parses a word as a part of a path. Returns `None` if the word has no slash, or consists only
    /// of slashes.
    fn parse(word: &str) -> Option<Self> {
        let part = word.trim_end_matches('/');
        if !word.contains('/') || part.is_empty() {
            return None;
        }

        let (anchor, last) = part
            .rsplit_once('/')
            .map_or(("", part), |(_, last)| ("^", last));
        let regex = |pattern: String| {
            RegexBuilder::new(&pattern)
                .case_insensitive(true)
                .build()
                .ok()
        };
        Some(Self {
            last: regex(format!("{anchor}{}", regex::escape(last)))?,
            whole: regex(format!("{}[^/]*$", regex::escape(part)))?,
        })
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
            let age = parse_duration(value).map_err(|error| match error {
                ParseDurationError::Ambiguous => error.to_string(),
                ParseDurationError::Invalid => {
                    format!("write an age, for example `{key}:30d` or `{key}:1h`")
                }
            })?;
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
        // A lower bound can prove that the real number is greater than the limit, but not that it
        // is equal or less.
        let is_decidable = self.expected == Ordering::Greater || !(self.is_lower_bound)(znode);
        is_decidable && (self.number)(znode, now).cmp(&self.limit) == self.expected
    }
}

/// Returns the regular expression for a word. A session id matches in both hexadecimal and decimal,
/// because Solr writes it in decimal into the names of its candidates.
fn word_pattern(word: &str) -> String {
    const MIN_SESSION_CHARS: usize = 16;

    let literal = regex::escape(word);
    match SessionId::from_any_base(word) {
        Some(SessionId(id)) if word.len() >= MIN_SESSION_CHARS => format!("{literal}|{id}|{id:x}"),
        _ => literal,
    }
}

/// Returns the number of children, including left-out children as far as their number is known.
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

/// Returns the session that owns a znode, or 0 if the znode is not ephemeral.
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

/// Splits `/regex/ rest`. A slash in a regular expression is written `\/`, which distinguishes it
/// from a path.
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

/// Cuts out the text around a match. The excerpt has at most `max_before` characters before the
/// match, and at most [`MAX_EXCERPT_CHARS`] in total.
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
