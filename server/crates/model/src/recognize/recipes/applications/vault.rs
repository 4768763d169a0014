//! HashiCorp Vault with `storage "zookeeper"`. The root is the `path` of that storage. Each value
//! is a znode whose name begins with `_`.

use zooscope_protocol::fact::Guidance;

use super::{Evidence, KnownApplication, Mark};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Vault",
    signatures: &[
        &[Mark::at("core/_keyring")],
        &[Mark::at("core/_seal-config")],
    ],
    children: &["audit", "auth", "core", "logical", "sys"],
    // Only the keys are listed, because Vault encrypts its other values with them.
    secrets: &[
        "core/_keyring",
        "core/_master",
        "core/_shamir-kek",
        "core/_index-header-hmac-key",
        "core/hsm/*",
        "core/wrapping/*",
    ],
    fix: Guidance::Untried {
        known: "It belongs to Vault, which keeps its secrets and their keyring here. A change may lose secrets.",
        untried: "changing it",
        check: "the server with `vault status`",
    },
    recipes: &[("core/_lock", &VAULT_ELECTION)],
    closes_sessions: true,
    ..KnownApplication::DEFAULT
};

/// go-zookeeper's lock. The active server watches the directory, into which it has written its id
/// (1.21.4).
const VAULT_ELECTION: Recipe = Recipe {
    names: &["vault.HALock", "go-zookeeper.Lock"],
    evidence: Evidence::Run,
    structure: Structure::election(MemberKind::GoLock),
    layout: "`core/_lock/_c_<32 hex digits>-lock-<seq>` ephemeral: the lowest number is the active server.",
    protection: Some(Guidance::Tried(
        "It elects the active server of Vault. If it is deleted, that server steps down only after a standby has taken over. A \
         standby takes over cleanly when the active server's process ends.",
    )),
    ..Recipe::DEFAULT
};
