//! Apache BookKeeper. The root is `zkLedgersRootPath`. The auditor is optional, so its absence is
//! no problem.

use zooscope_protocol::fact::Guidance;

use super::{ApplicationRoot, Evidence, Fault, KnownApplication, Mark, Symptom, SymptomKind};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{REGISTRY, Recipe, Structure};
use crate::saturating_u32;
use crate::tree::Znode;

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "BookKeeper",
    signatures: &[
        &[Mark::at("LAYOUT"), Mark::at("available")],
        &[Mark::at("underreplication/auditorelection")],
        &[
            Mark::at("underreplication/ledgers"),
            Mark::at("underreplication/locks"),
        ],
    ],
    // The metadata of the ledgers is in directories that are named by the first digits of their
    // ids.
    children: &[
        "0*",
        "INSTANCEID",
        "LAYOUT",
        "available",
        "cookies",
        "idgen",
        "underreplication",
    ],
    // The metadata of a ledger has its password.
    secrets: &["0*/*/**", "L0*"],
    fix: Guidance::Untried {
        known: "It belongs to BookKeeper, which keeps the metadata of its ledgers here. A change may lose a ledger.",
        untried: "changing it",
        check: "the ledgers with `bookkeeper shell`",
    },
    recipes: &[
        ("underreplication/auditorelection", &BOOKKEEPER_AUDITOR),
        ("underreplication/locks", &BOOKKEEPER_LEDGER_LOCKS),
        ("available", &BOOKIES),
        ("available/readonly", &BOOKIES),
    ],
    checks: &[underreplicated_ledgers],
    faults: &[&UNDERREPLICATED_LEDGERS],
    ..KnownApplication::DEFAULT
};

/// The `AuditorElector` of BookKeeper 4.x, at `<ledgers>/underreplication/auditorelection`. The
/// data names the bookie. Two auditors at once were observed with 4.18.2.
const BOOKKEEPER_AUDITOR: Recipe = Recipe {
    names: &["bookkeeper.AuditorElector"],
    evidence: Evidence::Run,
    structure: Structure::election(MemberKind::BookkeeperVote),
    layout: "`auditorelection/V_<seq>` ephemeral: the lowest number is the auditor.",
    protection: Some(Guidance::Tried(
        "It elects the auditor of BookKeeper. If its vote is deleted, the old auditor keeps working beside the new one. Another bookie \
         takes over cleanly when the auditor's process ends.",
    )),
    ..Recipe::DEFAULT
};

/// BookKeeper 4.x, `ZkLedgerUnderreplicationManager`. The digits are the id of a ledger. Each znode
/// is a lock without waiters, so they are shown as a group of workers.
const BOOKKEEPER_LEDGER_LOCKS: Recipe = Recipe {
    names: &["bookkeeper.UnderreplicationLocks"],
    evidence: Evidence::Run,
    structure: Structure::group(MemberKind::LedgerLock),
    layout: "`underreplication/locks/urL<ledger>` ephemeral while a worker copies the ledger.",
    protection: Some(Guidance::Untried {
        known: "Each znode marks a ledger that a BookKeeper worker is copying.",
        untried: "deleting one",
        check: "the ledger with `bookkeeper shell listunderreplicated`",
    }),
    ..Recipe::DEFAULT
};

const BOOKIES: Recipe = Recipe {
    names: &["bookkeeper.Bookies"],
    evidence: Evidence::Run,
    layout: "`available/<bookie>` ephemeral, or `available/readonly/<bookie>` if it takes no writes.",
    ..REGISTRY
};

const UNDERREPLICATED_LEDGERS: Fault = Fault {
    name: "under-replicated ledgers",
    evidence: Evidence::Run,
    fix: Guidance::Tried(
        "These ledgers are under-replicated. Start the lost bookie, and check `bookkeeper shell listunderreplicated`.",
    ),
};

/// Reports the ledgers that lack a copy as a backlog. BookKeeper's auditor creates a znode for each
/// such ledger, below four levels of directories, and a worker deletes that znode after the repair.
fn underreplicated_ledgers(root: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    /// The maximum number of ledgers that are listed, because this check runs once a second.
    const MAX_LISTED: usize = 2_000;

    let Some((directory, top)) = root.find("underreplication/ledgers").pop() else {
        return;
    };
    // The check is skipped if some ledgers are left out, because progress among them would go
    // unnoticed.
    if top.is_partial() {
        return;
    }

    // Building paths is expensive, so any ledgers beyond the limit are only counted.
    let paths = root
        .tree
        .subtree(&directory)
        .filter(|(path, _)| is_mark(path.name()));
    let listed = paths.take(MAX_LISTED).collect();
    let count = saturating_u32(count_marks(top));

    let kind = SymptomKind::Backlog {
        unit: "ledger",
        is_ordered: false,
    };
    let backlog = root.backlog(directory, listed, kind, &UNDERREPLICATED_LEDGERS);
    found.extend(backlog.map(|backlog| Symptom { count, ..backlog }));
}

/// Whether a znode marks a ledger as under-replicated. This has nothing to do with a [`Mark`].
fn is_mark(name: &str) -> bool {
    name.starts_with("urL")
}

fn count_marks(directory: &Znode) -> usize {
    let count = |(name, child)| if is_mark(name) { 1 } else { count_marks(child) };
    directory.children().map(count).sum()
}
