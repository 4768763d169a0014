//! Follows the sequence counters of the directories in which a job creates numbered children.
//!
//! The plan raises a counter only by what the job's own children will not add. That is enough while
//! no producer adds an item, and while each batch leaves the counter above the numbers in it, so
//! that no producer meets an existing name. Otherwise the job first *settles* the directory: it
//! raises the counter to its final value, and renames the items that producers have added, so that
//! they come after the job's items.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use futures::StreamExt as _;
use tokio::time::{Instant, sleep};
use zooscope_changes::{Change, ChangeKind, MAX_BATCH_CHANGES, Numbering, Part, Steps, TreeJob};
use zooscope_cluster::zookeeper::{Error, SessionHandle};
use zooscope_protocol::action::job::{JobOutcome, StopReason};
use zooscope_protocol::{Refusal, ZnodePath};

use super::writer::{PartWriter, Setback};
use crate::actions::run::job::refused_outcome;
use crate::actions::run::transaction::{Failure, pipelined};
use crate::actions::session::{is_transient, request_refusal};

/// How long a job waits for consumers to finish the early items whose names it needs.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(15);
const CLAIM_POLL_INTERVAL: Duration = Duration::from_millis(100);
const MIRROR_TIMEOUT: Duration = Duration::from_secs(60);
/// The most numbers that are set aside at once for early items.
const MAX_RESERVE: u32 = 1 << 20;

/// The directories that are not settled, by their cluster and their path.
pub(super) struct CounterWatch<'a> {
    tree: &'a TreeJob,
    clusters: HashMap<&'a str, HashMap<ZnodePath, Directory<'a>>>,
    /// Why the first directory could not be settled. Its early items are then ahead of the job's.
    pub(super) refusal: Option<Refusal>,
}

struct Directory<'a> {
    numbering: &'a Numbering,
    /// The value that the counter has if only the job has created children since the plan.
    counter: u32,
    /// The numbered children that the job has created.
    created: HashSet<&'a ZnodePath>,
    /// The part that has created the last of them.
    last_part: Option<&'a Part>,
}

/// What one batch does to a directory.
#[derive(Default)]
struct Growth<'a> {
    is_created: bool,
    /// The amount by which the counter rises.
    by: u32,
    numbered: Vec<&'a ZnodePath>,
    /// The position of the first numbered child in the batch.
    first: usize,
    highest: Option<u32>,
}

impl<'a> CounterWatch<'a> {
    pub(super) fn new(tree: &'a TreeJob) -> Self {
        let mut clusters = HashMap::<_, HashMap<_, _>>::new();
        for numbering in &tree.numberings {
            let directory = Directory {
                numbering,
                counter: numbering.counter,
                created: HashSet::new(),
                last_part: None,
            };
            let directories = clusters.entry(&*numbering.cluster).or_default();
            directories.insert(numbering.directory.clone(), directory);
        }

        Self {
            tree,
            clusters,
            refusal: None,
        }
    }

    /// Returns the position at which a batch must end, if it creates a directory that has to be
    /// settled before its numbered children are written.
    pub(super) fn early_end(&self, part: &Part, batch: &[&'a Change]) -> Option<usize> {
        let growths = self.growths(part, batch).into_values();
        growths
            .filter(|(directory, growth)| growth.is_created && directory.lags_after(growth))
            .map(|(_, growth)| growth.first)
            .min()
    }

    /// Settles the existing directories in which a batch could block a producer, or meet an early
    /// item. Returns whether there were any.
    pub(super) async fn prepare(
        &mut self,
        writer: &mut PartWriter<'_>,
        batch: &[&'a Change],
    ) -> Result<bool, Setback> {
        let mut due = Vec::new();
        let mut unchecked = Vec::new();
        for (path, (directory, growth)) in self.growths(writer.part, batch) {
            if growth.is_created || growth.numbered.is_empty() {
                continue;
            }

            if directory.lags_after(&growth) || directory.numbering.early_count() > 0 {
                due.push(path.clone());
            } else {
                unchecked.push(directory);
            }
        }
        due.extend(disturbed(&writer.session, unchecked).await?);

        self.settle_all(writer, &due).await?;
        Ok(!due.is_empty())
    }

    pub(super) fn count_commit(&mut self, part: &'a Part, batch: &[&'a Change]) {
        let growths = self.growths(part, batch).into_iter();
        let growths = Vec::from_iter(growths.map(|(path, (_, growth))| (path.clone(), growth)));
        let Some(directories) = self.clusters.get_mut(&*part.cluster) else {
            return;
        };

        for (path, growth) in growths {
            let Some(directory) = directories.get_mut(&path) else {
                continue;
            };
            directory.counter = directory.counter.saturating_add(growth.by);

            // No producer has seen the low counter of a directory that one transaction completes.
            if growth.is_created && directory.counter >= directory.numbering.wanted {
                directories.remove(&path);
            } else if !growth.numbered.is_empty() {
                directory.created.extend(growth.numbered);
                directory.last_part = Some(part);
            }
        }
    }

    /// Returns one part for each cluster in which the job has written to a directory that is not
    /// settled.
    pub(super) fn open_parts(&self) -> Vec<&'a Part> {
        let clusters = self.clusters.values();
        clusters
            .filter_map(|directories| directories.values().find_map(|it| it.last_part))
            .collect()
    }

    /// Settles the directories of a cluster to which a producer has added an item during the job's
    /// last transaction there.
    pub(super) async fn finish(&mut self, writer: &mut PartWriter<'_>) -> Result<(), Setback> {
        let directories = self.clusters.get(&*writer.part.cluster).into_iter();
        let written = directories.flat_map(HashMap::values);
        let written = written.filter(|directory| directory.last_part.is_some());

        let due = disturbed(&writer.session, written.collect()).await?;
        self.settle_all(writer, &due).await
    }

    async fn settle_all(
        &mut self,
        writer: &mut PartWriter<'_>,
        paths: &[ZnodePath],
    ) -> Result<(), Setback> {
        let Some(directories) = self.clusters.get_mut(&*writer.part.cluster) else {
            return Ok(());
        };

        for path in paths {
            let Some(directory) = directories.get(path) else {
                continue;
            };

            match directory.settle(writer, self.tree).await {
                // The job still writes the items whose names are free, and reports the others.
                Err(Setback::Refused(refusal)) if !is_transient(&refusal) => {
                    tracing::warn!(code = ?refusal.code, "a job cannot make way for its items");
                    self.refusal.get_or_insert(refusal);
                }
                result => result?,
            }
            directories.remove(path);
        }
        Ok(())
    }

    fn growths(
        &self,
        part: &Part,
        batch: &[&'a Change],
    ) -> BTreeMap<&ZnodePath, (&Directory<'a>, Growth<'a>)> {
        let mut growths = BTreeMap::new();
        let Some(directories) = self.clusters.get(&*part.cluster) else {
            return growths;
        };

        for (index, change) in batch.iter().enumerate() {
            let path = &change.path;
            let parent = match change.kind {
                ChangeKind::Create { .. } => path.parent(),
                ChangeKind::RaiseCounter { .. } => None,
                _ => continue,
            };

            if let Some((key, directory)) = directories.get_key_value(path) {
                let (_, growth) = growths.entry(key).or_insert((directory, Growth::default()));
                match change.kind {
                    ChangeKind::RaiseCounter { by } => growth.by += by,
                    _ => growth.is_created = true,
                }
            }

            if let Some((key, directory)) = parent.and_then(|it| directories.get_key_value(&it)) {
                let (_, growth) = growths.entry(key).or_insert((directory, Growth::default()));
                growth.add_child(index, path, directory.numbering.reserved_number(path));
            }
        }
        growths
    }
}

impl<'a> Growth<'a> {
    fn add_child(&mut self, index: usize, path: &'a ZnodePath, number: Option<u32>) {
        self.by += 1;

        if number.is_some() {
            if self.numbered.is_empty() {
                self.first = index;
            }
            self.numbered.push(path);
            self.highest = self.highest.max(number);
        }
    }
}

impl Directory<'_> {
    /// Whether the counter would not be above all numbers of a batch.
    fn lags_after(&self, growth: &Growth<'_>) -> bool {
        growth.highest >= Some(self.counter.saturating_add(growth.by))
    }

    /// Raises the counter to the wanted value, and renames the early items.
    ///
    /// Each round reads the counter before it takes the children from the mirror, so that no
    /// producer can still get a number that the round hands out. If the free numbers are too few,
    /// the counter is raised further. That reserve doubles each time, to outrun the producers.
    async fn settle(&self, writer: &mut PartWriter<'_>, tree: &TreeJob) -> Result<(), Setback> {
        let path = &self.numbering.directory;
        let mut reserve = 0;
        let mut deadline = Instant::now() + CLAIM_TIMEOUT;

        loop {
            writer.job.check_running()?;
            let Some(counter) = read_counter(&writer.session, path).await? else {
                return Ok(());
            };
            if counter < self.numbering.wanted {
                raise(writer, path, self.numbering.wanted - counter).await?;
                deadline = Instant::now() + CLAIM_TIMEOUT;
                continue;
            }

            let mirror = &writer.caller.mirror;
            mirror
                .catch_up(MIRROR_TIMEOUT)
                .await
                .map_err(request_refusal)?;
            let revision = writer.job.wait_until_live(mirror).await?;
            let renumbering = self.numbering.renumber(&revision, &self.created);
            drop(revision);

            let highest = renumbering.renamings.first().map(|it| it.number);
            let has_advanced = match highest.map(|highest| highest.checked_sub(counter)) {
                Some(Some(_)) if reserve >= MAX_RESERVE => return Ok(()),
                Some(Some(lack)) => {
                    reserve = (lack + 1).max(reserve).saturating_mul(2).min(MAX_RESERVE);
                    raise(writer, path, reserve).await?;
                    true
                }
                Some(None) => rename(writer, renumbering.batches(writer.part.limit)).await?,
                None if needs_name(tree, writer.part, &renumbering.claimed) => {
                    sleep(CLAIM_POLL_INTERVAL).await;
                    false
                }
                None => return Ok(()),
            };

            if has_advanced {
                deadline = Instant::now() + CLAIM_TIMEOUT;
            } else if Instant::now() >= deadline {
                return Ok(());
            }
        }
    }
}

/// Returns the directories in which other clients have created children.
async fn disturbed(
    session: &SessionHandle,
    directories: Vec<&Directory<'_>>,
) -> Result<Vec<ZnodePath>, Refusal> {
    let mut reads = Vec::new();
    for directory in &directories {
        reads.push(read_counter(session, &directory.numbering.directory));
    }
    let counters: Vec<_> = pipelined(reads).collect().await;

    let mut paths = Vec::new();
    for (directory, counter) in directories.iter().zip(counters) {
        if counter?.is_some_and(|counter| counter != directory.counter) {
            paths.push(directory.numbering.directory.clone());
        }
    }
    Ok(paths)
}

/// Returns `None` if the directory is gone or unreadable.
async fn read_counter(session: &SessionHandle, path: &ZnodePath) -> Result<Option<u32>, Refusal> {
    match session.stat(path).await {
        Ok(stat) => Ok(stat.map(|stat| stat.children_created())),
        Err(Error::NoAuth) => Ok(None),
        Err(error) => Err(request_refusal(error)),
    }
}

/// Whether the job creates a znode at one of these paths.
fn needs_name(tree: &TreeJob, part: &Part, paths: &[ZnodePath]) -> bool {
    !paths.is_empty()
        && tree.items().any(|(other, change)| {
            other.cluster == part.cluster && paths.iter().any(|path| change.writes(path))
        })
}

async fn raise(writer: &mut PartWriter<'_>, path: &ZnodePath, by: u32) -> Result<(), Setback> {
    for change in Change::raises(path, by, writer.part.limit) {
        let mut steps = Steps::default();
        steps.add(&change, None);
        commit(writer, steps).await?;
    }
    Ok(())
}

/// Returns whether all batches were committed. A consumer may take an item first.
async fn rename(writer: &mut PartWriter<'_>, batches: Vec<Steps>) -> Result<bool, Setback> {
    for steps in batches {
        match commit(writer, steps).await {
            Err(Setback::Refused(refusal))
                if refused_outcome(refusal.code) == JobOutcome::Changed =>
            {
                return Ok(false);
            }
            result => result?,
        }
    }
    Ok(true)
}

async fn commit(writer: &mut PartWriter<'_>, steps: Steps) -> Result<(), Setback> {
    writer.job.check_running()?;

    match writer.write(steps).await? {
        (_, Ok(_)) => {
            writer.state.count_commit(MAX_BATCH_CHANGES);
            Ok(())
        }
        (_, Err(Failure::Refused { refusal, .. })) => Err(refusal.into()),
        (_, Err(_)) => Err(StopReason::OutcomeUnknown.into()),
    }
}
