//! Searches the znodes of a tree, page by page. Paths are built only for matches.

pub(super) mod language;

use std::borrow::Cow;
use std::ops::{ControlFlow, Range};

use regex::bytes::{Regex, RegexBuilder};
use zooscope_protocol::text::escape::url_decoded;
use zooscope_protocol::tree::search::{Excerpt, SearchMatch, SearchPage};
use zooscope_protocol::zookeeper::path_pattern::PatternProgress;
use zooscope_protocol::{PathPattern, SessionId, Stat, Timestamp, ZnodePath};

pub use self::language::SearchQueryError;
use self::language::{
    Comparison, Place, Quantity, Subject, Term, compile, literal_pattern, parse_terms,
};
use crate::data::fields::FieldTerm;
use crate::data::messages::Decoder;
use crate::data::number::Operator;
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

/// Compares a numeric property of a znode with a limit.
#[derive(Debug, Clone)]
struct Condition {
    number: fn(&Znode, Timestamp) -> u64,
    comparison: Comparison,
    /// Whether `number` is only a lower bound.
    is_lower_bound: fn(&Znode) -> bool,
}

#[derive(Debug, Clone)]
struct TextTerm {
    pattern: Regex,
    in_names: bool,
    in_data: bool,
    /// Whether the term may match the name of an ancestor instead of the znode itself. This is true
    /// for a term without `name:` or `data:`.
    in_ancestors: bool,
    /// The term as a part of a path. Set only for a word that contains a slash.
    path_part: Option<PathPart>,
    /// The term as a comparison of a JSON field. Data matches if it has the text or such a field.
    field: Option<FieldTerm>,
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
    decoder: Decoder,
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
        decoder: Decoder::default(),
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
        search.page.next = search.path().filter(|path| {
            tree.subtree_after(&ZnodePath::root(), path)
                .next()
                .is_some()
        });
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
        let whole;
        let has_data = znode.readable() && query.texts.iter().any(|text| text.in_data);
        let mut forms = match has_data {
            true => self.decoder.forms(znode.data(), znode.has_whole_data()),
            false => Vec::new(),
        };
        let mut is_match = self.matches(&forms);
        let is_truncated = znode.readable() && znode.stat().data_length > Tree::DATA_BYTES as i32;
        if !is_match && is_truncated && self.may_match() {
            match self.path().and_then(|path| (self.read_data)(&path)) {
                Some(read) => {
                    self.page.read += 1;
                    self.page.read_bytes += read.len() as u64;
                    whole = read;
                    forms = self.decoder.forms(&whole, true);
                    is_match = self.matches(&forms);
                }
                None => self.page.truncated += 1,
            }
        }

        if is_match && let Some(path) = self.path() {
            self.page
                .items
                .push(query.describe(path, &znode.stat(), &forms));
        }
    }

    /// Whether every text term occurs in the current znode or in the name of an ancestor, and at
    /// least one occurs in the znode itself. `forms` is empty if the data may not be read.
    fn matches(&self, forms: &[Cow<'_, [u8]>]) -> bool {
        let is_own = |text: &TextTerm| {
            text.is_in_name(&self.names)
                || forms.iter().any(|data| text.find_in_data(data).is_some())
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
    /// Parses a query.
    ///
    /// # Errors
    /// At the first invalid term, with its position in characters.
    pub fn parse(text: &str) -> Result<Self, SearchQueryError> {
        let mut query = Self::default();
        parse_terms(text, Subject::Znodes, |term| query.add(term))?;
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

    fn add(&mut self, term: Term<'_>) -> Result<(), String> {
        let pattern = |path| PathPattern::parse_filter(path).map_err(|error| error.to_string());
        let owned = |operator, limit| Condition {
            number: owner,
            comparison: Comparison { operator, limit },
            is_lower_bound: |_| false,
        };

        match term {
            Term::Word(place, word) => self.texts.push(TextTerm::word(place, word)?),
            Term::Regex(place, regex) => self.texts.push(TextTerm::new(place, regex)?),
            Term::Field(field, text) => self.texts.push(TextTerm {
                field: Some(field),
                ..TextTerm::word(Place::Anywhere, text)?
            }),
            Term::Path(path) => self.paths.push(pattern(path)?),
            Term::BarePath(path) => {
                let filter = pattern(path)?;
                self.bare_paths
                    .push((filter, TextTerm::word(Place::Anywhere, path)?));
            }
            Term::Ephemeral => self.conditions.push(owned(Operator::Greater, 0)),
            Term::Owner(session) => {
                let session = session.0.cast_unsigned();
                self.conditions.push(owned(Operator::Equal, session.into()));
            }
            Term::Origin(_) => return Err("this term is for dead letters".to_owned()),
            Term::Number(quantity, comparison) => {
                self.conditions.extend(Condition::new(quantity, comparison));
            }
        }
        Ok(())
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

    fn describe(&self, path: ZnodePath, stat: &Stat, forms: &[Cow<'_, [u8]>]) -> SearchMatch {
        let in_name = |name: &str| {
            let mut texts = self.texts.iter().filter(|text| text.in_names);
            let found = texts.find_map(|text| text.pattern.find(name.as_bytes()))?;
            Some(excerpt(name.as_bytes(), found.range(), MAX_EXCERPT_CHARS))
        };
        let in_data = |data: &[u8]| {
            let found = self.texts.iter().find_map(|text| text.find_in_data(data))?;
            Some(excerpt(data, found, 30))
        };

        let decoded = url_decoded(path.name()).and_then(|name| in_name(&name));
        let end_of_part = || {
            let name = path.name().as_bytes();
            let mut parts = self.texts.iter().filter_map(|text| text.path_part.as_ref());
            parts.find_map(|part| Some(excerpt(name, part.last.find(name)?.range(), 0)))
        };

        SearchMatch {
            name: decoded
                .or_else(|| in_name(path.name()))
                .or_else(end_of_part),
            data: forms.iter().find_map(|data| in_data(data)),
            size: stat.data_length,
            changed: stat.mtime,
            path,
        }
    }
}

impl TextTerm {
    /// A regular expression matches like a word, in any case and in ancestors, because a part of a
    /// path such as `/datasource/` has the same form.
    fn new(place: Place, pattern: &str) -> Result<Self, String> {
        Ok(Self {
            pattern: compile(pattern, true)?,
            in_names: place != Place::Data,
            in_data: place != Place::Name,
            in_ancestors: place == Place::Anywhere,
            path_part: None,
            field: None,
        })
    }

    fn word(place: Place, word: &str) -> Result<Self, String> {
        let is_plain = place == Place::Anywhere;
        Ok(Self {
            path_part: is_plain.then(|| PathPart::parse(word)).flatten(),
            ..Self::new(place, &word_pattern(word))?
        })
    }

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

    fn find_in_data(&self, data: &[u8]) -> Option<Range<usize>> {
        if !self.in_data {
            return None;
        }

        let text = self.pattern.find(data).map(|found| found.range());
        text.or_else(|| self.field.as_ref()?.find(data).ok()?)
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
    /// Returns `None` for a quantity that only items have.
    fn new(quantity: Quantity, comparison: Comparison) -> Option<Self> {
        let new = |number: fn(&Znode, Timestamp) -> u64, is_lower_bound: fn(&Znode) -> bool| Self {
            number,
            comparison,
            is_lower_bound,
        };

        Some(match quantity {
            Quantity::Size => new(
                |znode, _| u64::try_from(znode.stat().data_length).unwrap_or_default(),
                |_| false,
            ),
            Quantity::Children => new(|znode, _| children(znode), has_uncounted_children),
            Quantity::Below => new(
                |znode, _| znode.descendants().max(children(znode)),
                Znode::is_partial,
            ),
            Quantity::Age => new(|znode, now| znode.stat().mtime.millis_until(now), |_| false),
            Quantity::Priority | Quantity::Attempts => return None,
        })
    }

    fn holds(&self, znode: &Znode, now: Timestamp) -> bool {
        // A lower bound can prove that the real number is greater than the limit, but not that it
        // is equal or less.
        let is_minimum = matches!(
            self.comparison.operator,
            Operator::Greater | Operator::AtLeast
        );
        let is_decidable = is_minimum || !(self.is_lower_bound)(znode);
        is_decidable && self.comparison.holds((self.number)(znode, now))
    }
}

/// Returns the regular expression for a word. A session id matches in both hexadecimal and decimal,
/// because Solr writes it in decimal into the names of its candidates.
fn word_pattern(word: &str) -> String {
    const MIN_SESSION_CHARS: usize = 16;

    let literal = literal_pattern(word);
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

/// Cuts out the text around a match. The excerpt has at most `max_before` characters before the
/// match, and at most [`MAX_EXCERPT_CHARS`] in total.
fn excerpt(bytes: &[u8], found: Range<usize>, max_before: usize) -> Excerpt {
    let before = String::from_utf8_lossy(&bytes[..found.start]);
    let skipped = before.chars().count().saturating_sub(max_before);
    let mut left = MAX_EXCERPT_CHARS;

    let mut take = |text: &str, skipped| {
        let taken: String = text.chars().skip(skipped).take(left).collect();
        left -= taken.chars().count();
        taken
    };

    Excerpt {
        before: take(&before, skipped),
        matched: take(&String::from_utf8_lossy(&bytes[found.start..found.end]), 0),
        after: take(&String::from_utf8_lossy(&bytes[found.end..]), 0),
    }
}
