//! Apache Oozie. The root is `oozie.zookeeper.namespace`. Its servers register with Curator's
//! service discovery.

use zooscope_protocol::fact::Guidance;

use super::{KnownApplication, Mark};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{Recipe, Structure, curator};
use crate::tree::Znode;

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Oozie",
    signatures: &[
        &[Mark::with("services/servers/*", is_server)],
        &[Mark::at("job_id_sequence"), Mark::at("locks")],
    ],
    children: &["job_id_sequence", "locks", "services"],
    fix: Guidance::Untried {
        known: "It belongs to Oozie, which keeps its servers and the locks of its jobs here.",
        untried: "changing it",
        check: "the servers with `oozie admin`",
    },
    recipes: &[
        ("locks/*", &OOZIE_READ_WRITE_LOCK),
        ("locks/*", &OOZIE_LOCK),
    ],
    ..KnownApplication::DEFAULT
};

/// Oozie's `ZKLocksService`: Curator's locks at `<namespace>/locks/<job>`.
const OOZIE_LOCK: Recipe = Recipe {
    names: &["oozie.ZKLocksService", "curator.InterProcessMutex"],
    structure: Structure::mutex(MemberKind::CuratorLock),
    layout: "`locks/<job>/_c_<uuid>-lock-<seq>` ephemeral: the lowest number holds.",
    protection: Some(Guidance::Untried {
        known: "It is an Oozie lock on a job. Without it, two servers may process the job at once.",
        untried: "deleting it",
        check: "the job with `oozie job -info`",
    }),
    release: curator::LOCK_RELEASE,
    ..Recipe::DEFAULT
};

const OOZIE_READ_WRITE_LOCK: Recipe = Recipe {
    names: &["oozie.ZKLocksService", "curator.InterProcessReadWriteLock"],
    structure: curator::READ_WRITE_LOCK.structure,
    layout: "`locks/<job>/_c_<uuid>-__READ__<seq>` and `_c_<uuid>-__WRIT__<seq>` ephemeral, in one queue.",
    ..OOZIE_LOCK
};

fn is_server(_: &str, znode: &Znode) -> bool {
    znode.data_contains("OOZIE_ID")
}
