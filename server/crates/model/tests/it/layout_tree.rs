//! Trees in a short text format, for layouts without a recording.

use zooscope_model::{Revision, Tree, plan, views};
use zooscope_protocol::tree::queue::QueueSort;
use zooscope_protocol::{
    Action, Confidence, FindingCode, Lock, MemberState, Refusal, RefusalCode, Target, Timestamp,
};

use crate::support::{all_locks, at, live_revision, record};

/// Abbreviations of UUIDs, without and with dashes.
const GUIDS: [(&str, &str); 4] = [
    ("{A}", "0ce3bb870cf94763bb371e94d0ab7deb"),
    ("{B}", "eeb9107aa40e4e47bc83510c11afbfa4"),
    ("{a}", "129fe62a-2e13-4a62-aa42-cdf1a4d5a9f5"),
    ("{b}", "5c57721e-2945-4baf-9865-8b85d6bcdb89"),
];

/// The first live revision of a tree.
#[derive(Debug)]
pub(crate) struct LayoutTree(pub(crate) Revision);

impl LayoutTree {
    /// Parses one znode per line: `PATH @SESSION = DATA`. Without a session it is persistent.
    /// Missing parents are created.
    pub(crate) fn parse(text: &str) -> Self {
        let mut tree = Tree::default();
        for (number, line) in text
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty())
            .enumerate()
        {
            let line = GUIDS.iter().fold(line.to_owned(), |line, (short, guid)| {
                line.replace(short, guid)
            });
            let (line, data) = line.split_once(" = ").unwrap_or((&line, ""));
            let (path, session) = line.split_once(" @").unwrap_or((line, "0"));
            let path = at(path.trim());
            let czxid = 10 + i64::try_from(number).unwrap();

            tree.put_with_ancestors(
                &path,
                record(czxid, session.trim().parse().unwrap(), data.as_bytes()),
            );
        }

        Self(live_revision(tree, Timestamp(1_000)))
    }

    /// Checks the only lock of the tree. Also checks that it can be released only if it is
    /// certainly a lock and belongs to no known application.
    ///
    /// `members` lists the holders and the waiters: `a b | c>b` means that `a` and `b` hold, and
    /// `c` waits for `b`.
    #[track_caller]
    pub(crate) fn check_lock(
        &self,
        path: &str,
        recipe: &str,
        confidence: Confidence,
        members: &str,
    ) -> Lock {
        let [lock] = all_locks(&self.0).try_into().unwrap();
        for path in views::queue_paths(&self.0, "", QueueSort::Path) {
            // The pending work of an application is listed with the queues.
            let recipe = views::queue(&self.0, &path).unwrap().recipe.to_string();
            assert!(recipe.ends_with(".Backlog"), "{path}");
        }
        assert_eq!(lock.path.as_str(), path);
        assert_eq!(lock.recipe.to_string(), recipe);
        assert_eq!(
            (lock.confidence, describe_members(&lock).as_str()),
            (confidence, members)
        );
        assert!(
            views::lock_detection_reason(&self.0, &lock.path)
                .unwrap()
                .to_string()
                .ends_with('.')
        );
        assert_eq!(
            lock.findings
                .iter()
                .filter(|finding| finding.code() == FindingCode::ForeignChild)
                .count(),
            0
        );

        if let Some(holder) = lock.holders.first() {
            let planned = plan(&self.0, "demo", &Action::Release(Target::from(holder)));
            let is_allowed = lock.protection.is_none()
                && (confidence == Confidence::Certain || holder.session.is_some())
                && holder.state == MemberState::Holding;
            assert_eq!(planned.is_ok(), is_allowed);

            if let Err(refusal @ Refusal { code, .. }) = planned {
                let detail = refusal.to_string();
                assert_eq!(code, RefusalCode::NotAllowed);
                assert!(
                    lock.protection
                        .as_ref()
                        .is_none_or(|reason| detail == reason.to_string()),
                    "{detail}"
                );
            }
        }

        lock
    }

    /// Checks the only queue of the tree. Also checks that its items can be requeued only if it is
    /// certainly a queue and belongs to no known application.
    #[track_caller]
    pub(crate) fn check_queue(
        &self,
        path: &str,
        recipe: &str,
        confidence: Confidence,
        depth: usize,
    ) {
        assert_eq!(all_locks(&self.0), []);
        let [path_found] = views::queue_paths(&self.0, "", QueueSort::Path)
            .try_into()
            .unwrap();
        let queue = views::queue(&self.0, &path_found).unwrap();
        assert_eq!(
            (path_found.as_str(), queue.recipe.to_string().as_str()),
            (path, recipe)
        );
        assert_eq!(
            (queue.confidence, queue.depth as usize),
            (confidence, depth)
        );
        assert!(
            views::queue_detection_reason(&self.0, &path_found)
                .unwrap()
                .to_string()
                .ends_with('.')
        );
        assert_eq!(queue.findings, []);

        let items = views::items(&self.0, &path_found, 0, usize::MAX).unwrap();
        assert_eq!(items.len(), depth);
        let requeue = Action::Requeue(Target::from(&items[0]).into());
        let planned = plan(&self.0, "demo", &requeue).map_err(|refusal| refusal.code);
        if queue.protection.is_some() || confidence == Confidence::Likely {
            assert_eq!(planned, Err(RefusalCode::NotAllowed));
        } else {
            planned.unwrap();
        }
    }
}

fn describe_members(lock: &Lock) -> String {
    let short = |name: &str| {
        GUIDS.iter().fold(name.to_owned(), |name, (short, guid)| {
            name.replace(guid, short)
        })
    };

    let holders = lock.holders.iter().map(|holder| short(&holder.name));
    let waiters = lock.waiters.iter().map(|waiter| {
        let watched = waiter
            .waits_for
            .as_ref()
            .map(|path| short(path.name()))
            .unwrap_or_default();
        format!("{}>{watched}", short(&waiter.name))
    });

    let holders = holders.collect::<Vec<_>>();
    let waiters = waiters.collect::<Vec<_>>();
    format!("{} | {}", holders.join(" "), waiters.join(" "))
        .trim()
        .to_owned()
}
