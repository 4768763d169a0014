//! Patroni for PostgreSQL. The root is `<namespace>/<scope>`.

use serde::Deserialize;
use zooscope_protocol::fact::Guidance;

use super::{
    ApplicationRoot, Evidence, Fault, KnownApplication, Leadership, Mark, Mode, Symptom,
    SymptomKind,
};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{LEADER_ZNODE, Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Patroni",
    signatures: &[&[Mark::at("initialize"), Mark::at("members")]],
    children: &[
        "config",
        "failover",
        "failsafe",
        "history",
        "initialize",
        "leader",
        "members",
        "optime",
        "status",
        "sync",
    ],
    fix: Guidance::Untried {
        known: "It belongs to Patroni, which decides from it which PostgreSQL server may write.",
        untried: "changing it",
        check: "the cluster with `patronictl list`",
    },
    recipes: &[("leader", &PATRONI_LEADER), ("members", &PATRONI_MEMBERS)],
    leaderships: &[Leadership {
        role: "primary",
        evidence: Evidence::Run,
        members: &["members/*"],
        leader: &["leader"],
        fix: Guidance::Tried(
            "Check `patronictl list`: a replica that lags too far behind does not promote itself. `patronictl failover` promotes it, \
             and loses the writes that it lacks. First make sure that the old primary's PostgreSQL is down, because it keeps accepting \
             writes if only its Patroni has died.",
        ),
        is_suspended: |cluster| is_paused(cluster) || is_shut_down(cluster),
        switches: &["config", "members/*"],
        ..Leadership::DEFAULT
    }],
    registries: &["members"],
    modes: &[Mode {
        applies: |root, _| {
            let config = root.child("config");
            config.is_some_and(|config| config.data_contains("\"standby_cluster\":{\""))
        },
        summary: STANDBY_CLUSTER,
        fix: STANDBY_CLUSTER,
        has_leader: false,
    }],
    checks: &[failed_members],
    faults: &[&REPLICA_CANNOT_START, &PRIMARY_STOPPED, &OTHER_FAILURE],
    ..KnownApplication::DEFAULT
};

const STANDBY_CLUSTER: Guidance = Guidance::UnknownMode {
    known: "It belongs to a standby cluster of Patroni.",
    check: "the cluster with `patronictl list`",
};

/// `/service/<scope>/leader`. Observed with 4.1.5: when it is gone, a replica first asks the
/// primary's Patroni whether it is alive.
const PATRONI_LEADER: Recipe = Recipe {
    names: &["patroni.Leader"],
    evidence: Evidence::Run,
    layout: "`leader` ephemeral beside `members` and `initialize`, with the member's name as data: its creator is the primary.",
    protection: Some(Guidance::Tried(
        "Its owner is the leader of Patroni. In an ordinary cluster that is not paused, deleting it causes no failover while that server \
         and its Patroni are reachable: the primary takes it again. Use `patronictl switchover` there.",
    )),
    ..LEADER_ZNODE
};

const PATRONI_MEMBERS: Recipe = Recipe {
    names: &["patroni.Members"],
    evidence: Evidence::Run,
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`members/<name>` ephemeral, beside `initialize`.",
    protection: Some(Guidance::Tried(
        "It registers a member of Patroni, which creates it again if it is deleted. Check the members with `patronictl list`.",
    )),
    ..Recipe::DEFAULT
};

/// `patronictl pause` switches the automatic failover off.
fn is_paused(cluster: &ApplicationRoot<'_>) -> bool {
    let config = cluster.znode.child("config");
    config.is_some_and(|config| config.data_contains("\"pause\":true"))
}

/// Whether all members have recently reported a clean stop, so that having no leader is no fault.
/// The members still look alive, because the znode of each stays until its session expires (Patroni
/// 4.1.5).
fn is_shut_down(cluster: &ApplicationRoot<'_>) -> bool {
    /// The longest time for which the session of a stopped member may last: twice Patroni's default
    /// `ttl`. A member whose znode stays longer is alive.
    const MAX_EXPIRY_MS: u64 = 60_000;

    cluster.find("members/*").iter().all(|(_, member)| {
        let report = serde_json::from_slice::<Report<'_>>(member.data());
        report.is_ok_and(|report| report.state == "stopped" && report.role != "uninitialized")
            && member.stat().mtime.millis_until(cluster.at) < MAX_EXPIRY_MS
    })
}

const REPLICA_CANNOT_START: Fault = Fault {
    name: "a replica cannot start",
    evidence: Evidence::Run,
    fix: Guidance::Tried(
        "Patroni keeps trying to start its PostgreSQL server. Until that succeeds, it cannot take over from the primary. Check the \
         logs of both for the cause.",
    ),
};

const PRIMARY_STOPPED: Fault = Fault {
    name: "the primary of a paused cluster has stopped",
    evidence: Evidence::Run,
    fix: Guidance::Tried(
        "It was the primary. The cluster is paused, so Patroni neither starts it nor promotes a replica. Unless this is planned \
         maintenance, run `patronictl resume`, which may promote a replica.",
    ),
};

const OTHER_FAILURE: Fault = Fault {
    name: "a member reports another failure",
    evidence: Evidence::Read,
    fix: Guidance::Untried {
        known: "",
        untried: "a fix for this state",
        check: "its log and `patronictl list`",
    },
};

/// The data of a member's znode.
#[derive(Deserialize)]
struct Report<'a> {
    state: &'a str,
    role: &'a str,
}

fn failed_members(cluster: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    let leader = cluster.znode.child("leader");

    for (path, znode) in cluster.find("members/*") {
        let Ok(Report { state, role }) = serde_json::from_slice(znode.data()) else {
            continue;
        };
        let member = path.name().to_owned();
        let is_leader = matches!(role, "primary" | "master" | "standby_leader")
            && leader.is_none_or(|leader| leader.data() == member.as_bytes());

        // The state `stopped` is a fault only for the leader of a paused cluster. It also occurs
        // during a rewind, and a replica of a paused cluster may be stopped for maintenance.
        let fault = match state {
            "start failed" if !is_leader && !is_paused(cluster) => &REPLICA_CANNOT_START,
            "stopped" if is_leader && is_paused(cluster) => &PRIMARY_STOPPED,
            _ if state == "crashed" || state.contains("failed") => &OTHER_FAILURE,
            _ => continue,
        };

        let changed = cluster.last_change(&[&format!("members/{member}"), "config", "leader"]);
        let kind = SymptomKind::FailedMember {
            member,
            is_leader,
            retrying: r#""state":"starting""#,
        };
        found.push(Symptom {
            name: Some(state.to_owned()),
            process: Some(path.to_string()),
            unchanged_since: changed,
            ..cluster.symptom(cluster.path.clone(), path, kind, fault)
        });
    }
}
