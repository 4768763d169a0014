//! Apache Dubbo. Each interface is a root. A provider with `dynamic=false` registers with a persistent znode.

use super::{Evidence, Mark, System};
use crate::members::MemberKind;
use crate::recipes::{Recipe, Structure};
use crate::tree::Znode;

pub(super) const SYSTEM: System = System {
    name: "Dubbo",
    evidence: Evidence::Read,
    signatures: &[
        &[Mark::with("providers/*", is_url)],
        &[Mark::with("consumers/*", is_url)],
    ],
    children: &["configurators", "consumers", "providers", "routers"],
    cure: "It belongs to Dubbo's registry, from which consumers learn whom to call. Disable or remove the provider in Dubbo Admin.",
    recipes: &[
        ("providers", &DUBBO_REGISTRY),
        ("consumers", &DUBBO_REGISTRY),
    ],
    registries: &["providers"],
    ..System::DEFAULT
};

const DUBBO_REGISTRY: Recipe = Recipe {
    names: &["dubbo.Registry"],
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`<interface>/providers/<URL>` and `consumers/<URL>` ephemeral.",
    protection: Some(
        "A Dubbo service whose znode is deleted gets no more calls. Disable it in Dubbo's admin instead.",
    ),
    ..Recipe::DEFAULT
};

fn is_url(name: &str, _: &Znode) -> bool {
    name.contains("%3A%2F%2F")
}
