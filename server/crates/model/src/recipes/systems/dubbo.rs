//! Apache Dubbo. Each interface is a root, and so is the parent of `mapping`, which names the applications that provide an interface.
//! A provider with `dynamic=false` registers with a persistent znode.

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
        &[Mark::with("mapping/*", is_mapping)],
    ],
    children: &[
        "configurators",
        "consumers",
        "mapping",
        "providers",
        "routers",
    ],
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

/// The name is a Java interface with its package, and the data a list of applications.
fn is_mapping(name: &str, znode: &Znode) -> bool {
    let is_class = |class: &str| class.starts_with(|first: char| first.is_ascii_uppercase());
    let is_listed = |byte: &u8| byte.is_ascii_alphanumeric() || b",-_.".contains(byte);

    name.matches('.').count() >= 2
        && name.rsplit('.').next().is_some_and(is_class)
        && !znode.data().is_empty()
        && znode.data().iter().all(is_listed)
}
