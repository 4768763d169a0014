//! Finds quotas that are nearly full. They are polled, because their usage changes without an
//! event.
//!
//! The quota of `/a/b` is in the children of `/zookeeper/quota/a/b` (`Quotas.java`). Quotas cannot
//! be nested.

use std::collections::VecDeque;

use zooscope_model::HardQuota;
use zooscope_protocol::finding::directories::{QuotaNearlyFull, QuotaUnit};
use zooscope_protocol::{Finding, FindingScope, Severity, ZnodePath};

use crate::zookeeper::{Error, SessionHandle};

const ROOT: &str = "/zookeeper/quota";
const LIMITS: &str = "zookeeper_limits";
const USAGE: &str = "zookeeper_stats";
const WARN_PERCENT: u64 = 90;
const MAX_DIRECTORIES: usize = 1_000;

/// The key of each limit, its unit, and whether it is hard (`StatsTrack.java`; hard limits since
/// 3.7).
const LIMIT_KEYS: [(&str, QuotaUnit, bool); 4] = [
    ("count", QuotaUnit::Znodes, false),
    ("bytes", QuotaUnit::Bytes, false),
    ("countHardLimit", QuotaUnit::Znodes, true),
    ("byteHardLimit", QuotaUnit::Bytes, true),
];

#[derive(Debug, Default)]
pub(super) struct Quotas {
    all: Vec<Quota>,
    /// The number of requests that were needed to read the quotas.
    pub(super) requests: u32,
}

#[derive(Debug)]
struct Quota {
    path: ZnodePath,
    /// The data of the znode `zookeeper_limits`. The field `usage` has the data of
    /// `zookeeper_stats`.
    limits: String,
    usage: String,
}

/// Returns the hard quotas that apply to znodes at or below `scope`. Unreadable quotas are skipped.
///
/// # Errors
/// Fails if a request to ZooKeeper fails.
pub async fn hard_quotas(
    session: &SessionHandle,
    scope: &ZnodePath,
) -> Result<Vec<HardQuota>, Error> {
    let root = ZnodePath::root();
    let Some(top) = scope.rebased(&root, session.chroot()) else {
        return Ok(Vec::new());
    };
    let quotas = read(&session.clone().without_chroot(), &top).await?;

    let keys = LIMIT_KEYS.into_iter().filter(|(.., is_hard)| *is_hard);
    let limits = keys.flat_map(|key| quotas.all.iter().map(move |quota| (quota, key)));
    // `read` has treated `scope` like a chroot, so its paths are relative to `scope`, and are
    // converted back here.
    let hard_quota = |(quota, (key, unit, _)): (&Quota, _)| {
        Some(HardQuota {
            path: quota.path.rebased(&root, scope)?,
            unit,
            limit: value(&quota.limits, key)?,
            used: used(&quota.usage, unit)?,
        })
    };
    Ok(limits.filter_map(hard_quota).collect())
}

impl Quotas {
    pub(super) fn findings(&self) -> Vec<Finding> {
        let nearly_full = |quota: &Quota| finding(quota.path.clone(), &quota.limits, &quota.usage);
        self.all.iter().filter_map(nearly_full).collect()
    }
}

/// Reads the quotas that affect znodes below `chroot`, with a session that has no chroot.
/// Unreadable ones are skipped.
pub(super) async fn read(session: &SessionHandle, chroot: &ZnodePath) -> Result<Quotas, Error> {
    let mut quotas = Quotas::default();
    let mut pending = VecDeque::from([String::new()]);
    let mut directories = 1;

    while let Some(subtree) = pending.pop_front() {
        let Ok(directory) = ZnodePath::parse(&format!("{ROOT}{subtree}")) else {
            continue;
        };
        quotas.requests += 1;
        let mut names = or_empty(session.children(&directory).await)?;

        if names.iter().any(|name| name == LIMITS) {
            quotas.requests += 2;
            let limits = read_text(session, &directory, LIMITS).await?;
            let usage = read_text(session, &directory, USAGE).await?;

            let path = visible_path(&subtree, chroot);
            quotas.all.extend(path.map(|path| Quota {
                path,
                limits,
                usage,
            }));
            continue;
        }

        names.sort();
        for name in names {
            let child = format!("{subtree}/{name}");
            if directories < MAX_DIRECTORIES && visible_path(&child, chroot).is_some() {
                directories += 1;
                pending.push_back(child);
            }
        }
    }

    Ok(quotas)
}

async fn read_text(
    session: &SessionHandle,
    directory: &ZnodePath,
    name: &str,
) -> Result<String, Error> {
    let Ok(path) = ZnodePath::parse(&format!("{directory}/{name}")) else {
        return Ok(String::new());
    };

    let data = or_empty(session.data(&path).await.map(|(data, _)| data))?;
    Ok(String::from_utf8_lossy(&data.unwrap_or_default()).into_owned())
}

fn or_empty<T: Default>(result: Result<T, Error>) -> Result<T, Error> {
    match result {
        Err(Error::NoNode | Error::NoAuth) => Ok(T::default()),
        result => result,
    }
}

/// Converts a path on the server to a path relative to the chroot. The chroot and its ancestors
/// become `/`, and other paths outside the chroot yield `None`.
fn visible_path(subtree: &str, chroot: &ZnodePath) -> Option<ZnodePath> {
    let chroot = chroot.as_str().trim_end_matches('/');
    if format!("{chroot}/").starts_with(&format!("{subtree}/")) {
        return Some(ZnodePath::root());
    }

    let rest = subtree
        .strip_prefix(chroot)
        .filter(|rest| rest.starts_with('/'))?;
    ZnodePath::parse(rest).ok()
}

/// Parses `count=5,bytes=-1=;byteHardLimit=-1;countHardLimit=9`, in which -1 means no limit.
fn value(text: &str, key: &str) -> Option<u64> {
    let mut fields = text.split([',', ';']);
    let value = fields.find_map(|field| field.strip_prefix(key)?.strip_prefix('='))?;
    value.trim_end_matches('=').parse().ok()
}

fn used(usage: &str, unit: QuotaUnit) -> Option<u64> {
    match unit {
        QuotaUnit::Znodes => value(usage, "count"),
        QuotaUnit::Bytes => value(usage, "bytes"),
    }
}

/// Returns a finding about the fullest limit of a quota, if any is nearly full. Hard limits take
/// precedence, because only they make writes fail.
fn finding(path: ZnodePath, limits: &str, usage: &str) -> Option<Finding> {
    let nearly_full = LIMIT_KEYS.into_iter().filter_map(|(key, unit, is_hard)| {
        let used = used(usage, unit)?;
        let limit = value(limits, key)?;
        let percent = used.saturating_mul(100).checked_div(limit)?;
        (percent >= WARN_PERCENT).then_some((is_hard, percent, limit, unit))
    });
    let (is_hard, percent, limit, unit) =
        nearly_full.max_by_key(|(is_hard, percent, ..)| (*is_hard, *percent))?;

    let severity = if is_hard && percent >= 100 {
        Severity::Critical
    } else {
        Severity::Warn
    };
    let fact = QuotaNearlyFull {
        znode: path.clone().into(),
        percent: u32::try_from(percent).unwrap_or(u32::MAX),
        limit,
        unit,
        is_hard,
    };
    Some(Finding::new(
        fact,
        severity,
        FindingScope::Directory(path),
        Vec::new(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quota_is_reported_from_90_percent() {
        let severity = |limits, usage| Some(finding(ZnodePath::root(), limits, usage)?.severity);
        let hard = "count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit=100";

        assert_eq!(severity(hard, "count=89,bytes=5000"), None);
        assert_eq!(severity(hard, "count=90,bytes=5000"), Some(Severity::Warn));
        assert_eq!(
            severity(hard, "count=100,bytes=0"),
            Some(Severity::Critical)
        );
        assert_eq!(
            severity("count=-1,bytes=10", "count=1,bytes=20"),
            Some(Severity::Warn)
        );
        assert_eq!(severity("count=0,bytes=x", "count=1,bytes=20"), None);
    }

    #[test]
    fn quota_paths_are_relative_to_the_chroot() {
        let below = |subtree, chroot| {
            let path = visible_path(subtree, &ZnodePath::parse(chroot).unwrap());
            path.map(|path| path.to_string())
        };

        assert_eq!(below("/a/b", "/").as_deref(), Some("/a/b"));
        assert_eq!(below("/a/b", "/a").as_deref(), Some("/b"));
        assert_eq!(below("/a", "/a/b").as_deref(), Some("/"));
        assert_eq!(below("/ab", "/a"), None);
        assert_eq!(below("/a", "/ab"), None);
    }
}
