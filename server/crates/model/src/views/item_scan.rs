//! Finds the items of a queue that match a filter, in one pass over the mirror. Paths and rows are
//! built only for the items in the answer.

use std::cell::OnceCell;
use std::ops::Range;
use std::{panic, thread};

use either::Either;
use zooscope_protocol::access::redact::{Reader, Redact};
use zooscope_protocol::api::{ItemPage, Page};
use zooscope_protocol::tree::item_counts::UndecidedItems;
use zooscope_protocol::{DeadLetterOrigin, Item, QueueKind, Stat, Target, Timestamp, ZnodePath};

use super::Query;
use super::backlogs::backlog_items;
use super::item_counts::{CountBy, FieldSample, Tally};
use super::item_filter::{ItemFilter, ItemProperties, all};
use super::queues::{items_after, queue, queue_items, visible_attempts};
use crate::data::messages::{Cut, Decoder, Message};
use crate::data::values::Doubt;
use crate::learn::Attempts;
use crate::recognize::queue_items::QueueItems;
use crate::revision::Revision;
use crate::saturating_u32;
use crate::tree::Znode;

/// The number of items at the head of a queue whose fields are offered.
const SAMPLE_ITEMS: usize = 200;
/// Fewer items are not worth a thread.
const MIN_THREAD_ITEMS: usize = 1_000;

/// Reads the whole data of a znode, with its stat. Returns `None` to leave the znode unread.
type ReadData<'a> = &'a (dyn Fn(&ZnodePath) -> Option<(Vec<u8>, Stat)> + Sync);

/// The items of a queue that match a filter.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "it holds a closure")]
pub struct ItemScan<'a> {
    pub queue: &'a ZnodePath,
    pub filter: &'a ItemFilter,
    /// The present time, for the age of items.
    pub now: Timestamp,
    /// Called for an item whose mirrored beginning does not decide, and never for a masked one.
    pub read_data: ReadData<'a>,
    /// The most threads that share the pass. The answer does not depend on it.
    pub threads: usize,
}

/// A page of the matching items. The answer is `None` if there is no such queue. Without a filter
/// and a count, only the page is visited.
#[expect(missing_debug_implementations, reason = "it holds a closure")]
pub struct ItemPageQuery<'a> {
    pub scan: ItemScan<'a>,
    /// The name of the last item of the previous page.
    pub after: Option<&'a str>,
    pub limit: usize,
    pub count_by: Option<&'a CountBy>,
    pub lists_fields: bool,
}

/// The matching items as the targets of a job. The answer is `None` if there is no such queue.
#[expect(missing_debug_implementations, reason = "it holds a closure")]
pub struct ItemSelectionQuery<'a> {
    pub scan: ItemScan<'a>,
    /// Selects only this many items, from the end of the queue.
    pub newest: Option<u32>,
    pub max_targets: usize,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ItemSelection {
    /// The first `max_targets` of the selected items, in queue order.
    pub targets: Vec<Target>,
    /// The number of all selected items.
    pub matching: u32,
    pub undecided: UndecidedItems,
}

/// The visible items of a queue, or the listed pieces of an application's backlog.
struct Rows<'a> {
    revision: &'a Revision,
    reader: &'a dyn Reader,
    queue: &'a ZnodePath,
    /// The path to which the names of the items are relative.
    directory: &'a ZnodePath,
    depth: u32,
    has_dead_letters: bool,
    items: Option<QueueItems<'a>>,
    pieces: Vec<Item>,
    attempts: Option<&'a Attempts>,
}

/// The result of a pass over some rows.
#[derive(Default)]
struct Matches<'a> {
    /// The names of the matching items, in queue order.
    names: Vec<&'a str>,
    undecided: UndecidedItems,
    tally: Tally,
}

struct Row<'a> {
    rows: &'a Rows<'a>,
    name: &'a str,
    stat: Stat,
    /// The znode as the reader may see it.
    znode: &'a Znode,
    origin: OnceCell<Option<Box<DeadLetterOrigin>>>,
}

impl Query for ItemPageQuery<'_> {
    type Answer = Option<ItemPage>;

    fn answer(&self, revision: &Revision, reader: &dyn Reader) -> Self::Answer {
        let Self {
            scan,
            after,
            limit,
            count_by,
            ..
        } = *self;
        let rows = Rows::of(revision, reader, scan.queue)?;

        let is_plain = scan.filter.is_empty() && count_by.is_none();

        // One more item than the page has shows whether there is a next page.
        let (mut items, total, matches) = if is_plain {
            let items = items_after(revision, scan.queue, after, limit + 1);
            (items.unwrap_or_default(), rows.depth, Matches::default())
        } else {
            let first = items_after(revision, scan.queue, after, 1).and_then(|mut it| it.pop());
            let start = first.and_then(|first| rows.position(&first.name));
            let start = start.unwrap_or(rows.len());

            let mut matches = scan.run(&rows, 0..start, count_by);
            let earlier = matches.names.len();
            matches.append(scan.run(&rows, start..rows.len(), count_by));

            let later = &matches.names[earlier..];
            let items = rows.describe(&later[..later.len().min(limit + 1)]);
            (items, saturating_u32(matches.names.len()), matches)
        };

        let has_more = items.len() > limit;
        items.truncate(limit);
        let page = Page {
            revision: revision.id,
            total: total.into(),
            next: items
                .last()
                .filter(|_| has_more)
                .map(|item| item.name.clone()),
            items: items
                .into_iter()
                .map(|item| item.with_age(scan.now))
                .collect(),
        };

        Some(ItemPage {
            page,
            depth: rows.depth,
            undecided: if is_plain {
                matches.undecided
            } else {
                rows.with_unlisted(matches.undecided)
            },
            counts: count_by.map(|count_by| matches.tally.finish(count_by)),
            fields: match self.lists_fields {
                true => rows.fields(),
                false => Vec::new(),
            },
        })
    }
}

impl Query for ItemSelectionQuery<'_> {
    type Answer = Option<ItemSelection>;

    fn answer(&self, revision: &Revision, reader: &dyn Reader) -> Self::Answer {
        let rows = Rows::of(revision, reader, self.scan.queue)?;
        let matches = self.scan.run(&rows, 0..rows.len(), None);

        let count = matches.names.len();
        let older = self
            .newest
            .map_or(0, |newest| count.saturating_sub(newest as usize));
        let selected = matches.names[older..].iter().take(self.max_targets);

        Some(ItemSelection {
            targets: selected.filter_map(|name| rows.target(name)).collect(),
            matching: saturating_u32(count - older),
            undecided: rows.with_unlisted(matches.undecided),
        })
    }
}

/// A selection comes from the restricted revision, so there is nothing to redact.
impl Redact for ItemSelection {
    fn redact(&mut self, _: &dyn Reader) {}
}

impl Matches<'_> {
    fn append(&mut self, later: Self) {
        self.names.extend(later.names);
        self.undecided += later.undecided;
        self.tally.merge(later.tally);
    }
}

impl ItemScan<'_> {
    /// Checks a range of the rows. Each thread takes one part of it.
    fn run<'r>(
        &self,
        rows: &'r Rows<'r>,
        range: Range<usize>,
        count_by: Option<&CountBy>,
    ) -> Matches<'r> {
        let step = range
            .len()
            .div_ceil(self.threads.max(1))
            .max(MIN_THREAD_ITEMS);
        let part = |start: usize| self.run_part(rows, start..range.end.min(start + step), count_by);

        thread::scope(|scope| {
            let later = range.clone().step_by(step).skip(1);
            let later = Vec::from_iter(later.map(|start| scope.spawn(move || part(start))));

            let mut matches = part(range.start);
            for thread in later {
                matches.append(
                    thread
                        .join()
                        .unwrap_or_else(|error| panic::resume_unwind(error)),
                );
            }
            matches
        })
    }

    fn run_part<'r>(
        &self,
        rows: &'r Rows<'r>,
        range: Range<usize>,
        count_by: Option<&CountBy>,
    ) -> Matches<'r> {
        let mut decoder = Decoder::default();
        let mut matches = Matches::default();

        for row in rows.iter(range) {
            match self.check(&row, &mut decoder, count_by, &mut matches.tally) {
                Ok(true) => matches.names.push(row.name),
                Ok(false) => {}
                Err(doubt) => doubt.count_in(&mut matches.undecided),
            }
        }
        matches
    }

    /// Checks the cheap terms first, then the mirrored data, and reads the whole data only if the
    /// verdict or the counted value depends on it.
    fn check(
        &self,
        row: &Row<'_>,
        decoder: &mut Decoder,
        count_by: Option<&CountBy>,
        tally: &mut Tally,
    ) -> Result<bool, Doubt> {
        let properties = self.filter.check_properties(row, self.now);
        if properties == Ok(false) {
            return properties;
        }

        let mut conclude = |messages: &[Message<'_>], is_final: bool| {
            let text = self.filter.check_text(row, messages);
            let verdict = all([properties, text]);
            let counted = count_by.filter(|_| verdict == Ok(true));
            let value = counted.map(|count_by| count_by.value(row, messages));

            let lacks_data = text == Err(Doubt::Unread) || value == Some(Err(Doubt::Unread));
            if lacks_data && !is_final {
                return None;
            }
            if let Some(value) = value {
                tally.add(value);
            }
            Some(verdict)
        };

        let mirrored = match self.filter.has_text() || count_by.is_some_and(CountBy::needs_data) {
            true => row.messages(decoder),
            false => Vec::new(),
        };
        let verdict = conclude(&mirrored, false).or_else(|| match self.read(row) {
            Some(data) => conclude(&decoder.messages(&data, data.len()), true),
            None => conclude(&mirrored, true),
        });
        verdict.unwrap_or(Err(Doubt::Unread))
    }

    /// Reads the data of an item. Data of another version than the mirror's is discarded, because a
    /// job acts on the mirror's version.
    fn read(&self, row: &Row<'_>) -> Option<Vec<u8>> {
        let (data, stat) = (self.read_data)(&row.rows.path(row.name)?)?;
        ((stat.czxid, stat.version) == (row.stat.czxid, row.stat.version)).then_some(data)
    }
}

impl<'a> Rows<'a> {
    fn of(revision: &'a Revision, reader: &'a dyn Reader, path: &'a ZnodePath) -> Option<Self> {
        let summary = queue(revision, path)?;
        let detected = revision.queue(path);
        let items = detected.and_then(|queue| revision.full().items(queue));

        Some(Self {
            revision,
            reader,
            queue: path,
            directory: detected.map_or(path, |queue| &queue.items),
            depth: summary.depth,
            has_dead_letters: summary.kind == QueueKind::DeadLetter,
            items: items.and_then(|items| items.visible_in(&revision.tree)),
            pieces: backlog_items(revision, path)
                .into_iter()
                .flatten()
                .collect(),
            attempts: visible_attempts(revision, path),
        })
    }

    /// Adds the pieces of a backlog that are not listed. Only the oldest ones are.
    fn with_unlisted(&self, mut undecided: UndecidedItems) -> UndecidedItems {
        if !self.pieces.is_empty() {
            undecided.unreadable += self.depth.saturating_sub(saturating_u32(self.pieces.len()));
        }
        undecided
    }

    fn position(&self, name: &str) -> Option<usize> {
        match &self.items {
            Some(items) => items.names().position(|other| &**other == name),
            None => self.pieces.iter().position(|piece| piece.name == name),
        }
    }

    /// The number of positions, including those of hidden items.
    fn len(&self) -> usize {
        self.items
            .as_ref()
            .map_or(self.pieces.len(), QueueItems::len)
    }

    fn iter(&'a self, range: Range<usize>) -> impl Iterator<Item = Row<'a>> {
        let znodes = match &self.items {
            Some(items) => Either::Left(items.znodes(range)),
            None => Either::Right(self.pieces[range].iter().filter_map(move |piece| {
                let znode = self.revision.tree.get(&piece.path)?;
                Some((piece.name.as_str(), znode.stat(), znode))
            })),
        };

        znodes.map(move |(name, stat, znode)| Row {
            rows: self,
            name,
            stat,
            znode,
            origin: OnceCell::new(),
        })
    }

    fn path(&self, name: &str) -> Option<ZnodePath> {
        let directory = self.directory.as_str().trim_end_matches('/');
        ZnodePath::parse(&format!("{directory}/{name}")).ok()
    }

    fn target(&self, name: &str) -> Option<Target> {
        let path = self.path(name)?;
        let stat = self.revision.full().tree.get(&path)?.stat();
        Some(Target {
            path,
            czxid: stat.czxid,
            version: stat.version,
            session: None,
        })
    }

    fn describe(&self, names: &[&str]) -> Vec<Item> {
        let items = queue_items(self.revision, self.queue, |items| {
            names.iter().filter_map(|name| items.item(name)).collect()
        });

        items.unwrap_or_else(|| {
            let pieces = self.pieces.iter();
            pieces
                .filter(|piece| names.contains(&piece.name.as_str()))
                .cloned()
                .collect()
        })
    }

    fn fields(&'a self) -> Vec<String> {
        let mut decoder = Decoder::default();
        let mut sample = FieldSample::default();
        for row in self.iter(0..self.len()).take(SAMPLE_ITEMS) {
            sample.add(&row, &row.messages(&mut decoder));
        }
        sample.finish()
    }
}

impl<'a> Row<'a> {
    /// Masked data is unreadable whatever its size and content, so that no count depends on it.
    fn messages(&self, decoder: &mut Decoder) -> Vec<Message<'a>> {
        let size = usize::try_from(self.stat.data_length).unwrap_or_default();
        match self.znode.readable() {
            true => decoder.messages(self.znode.data(), size),
            false => vec![Message::missing(Cut::Unreadable)],
        }
    }
}

impl ItemProperties for Row<'_> {
    fn name(&self) -> &str {
        self.name
    }

    fn stat(&self) -> &Stat {
        &self.stat
    }

    fn priority(&self) -> Option<i64> {
        self.rows.items.as_ref()?.priority_of(self.name)
    }

    fn attempts(&self) -> Option<u32> {
        self.rows.attempts?.of(self.name, self.stat.czxid)
    }

    fn is_taken(&self) -> bool {
        let claim = self
            .rows
            .items
            .as_ref()
            .and_then(|items| items.claim(self.name));
        claim.is_some_and(|(path, session)| session.is_some() && self.rows.revision.shows(&path))
    }

    fn origin(&self) -> Result<Option<&DeadLetterOrigin>, Doubt> {
        if !self.rows.has_dead_letters {
            return Ok(None);
        }

        let origin = self.origin.get_or_init(|| {
            let mut item = Item {
                dead_letter_origin: self.rows.items.as_ref()?.dead_letter_origin(self.znode),
                ..Item::default()
            };
            item.redact(self.rows.reader);
            item.dead_letter_origin.map(Box::new)
        });
        origin.as_deref().map(Some).ok_or(Doubt::Unreadable)
    }
}
