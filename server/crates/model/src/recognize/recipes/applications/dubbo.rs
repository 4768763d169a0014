//! Apache Dubbo. Each interface is a root, and so is the parent of `mapping`, which names the
//! applications that provide an interface. A provider with `dynamic=false` registers with a
//! persistent znode.

use zooscope_protocol::ZnodePath;
use zooscope_protocol::fact::Guidance;

use super::{
    ApplicationRoot, Evidence, Extent, Fault, KnownApplication, Mark, Symptom, SymptomKind, pattern,
};
use crate::recognize::members::{MemberKind, displayable};
use crate::recognize::recipes::{Recipe, Structure};
use crate::saturating_u32;
use crate::tree::Znode;

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Dubbo",
    signatures: &[
        &[Mark::with("providers/*", is_url)],
        &[Mark::with("consumers/*", is_url)],
        &[Mark::at("configurators"), Mark::at("providers")],
        &[Mark::with("mapping/*", is_mapping)],
    ],
    children: &[
        "config",
        "configurators",
        "consumers",
        "mapping",
        "metadata",
        "providers",
        "routers",
    ],
    // Another application may have a directory `mapping`, too.
    shares_root: true,
    extent: Extent::Tree,
    fix: Guidance::Untried {
        known: "It belongs to Dubbo's registry of providers and consumers.",
        untried: "changing it",
        check: "the service in Dubbo Admin",
    },
    recipes: &[
        ("providers", &DUBBO_REGISTRY),
        ("consumers", &DUBBO_REGISTRY),
    ],
    registries: &["providers"],
    checks: &[missing_provider],
    faults: &[&MISSING_PROVIDER],
    ..KnownApplication::DEFAULT
};

const DUBBO_REGISTRY: Recipe = Recipe {
    names: &["dubbo.Registry"],
    evidence: Evidence::Run,
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`<interface>/providers/<URL>` and `consumers/<URL>` ephemeral.",
    protection: Some(Guidance::Untried {
        known: "It registers a provider or a consumer of Dubbo. With `register-mode=all`, a provider still gets calls after this \
                znode is deleted.",
        untried: "other modes",
        check: "the service in Dubbo Admin",
    }),
    ..Recipe::DEFAULT
};

/// Whether a name is a percent-encoded URL. `%3A%2F%2F` stands for `://`.
fn is_url(name: &str, _: &Znode) -> bool {
    name.contains("%3A%2F%2F")
}

/// Whether a znode is one of Dubbo's mappings: its name is a Java interface with its package, and
/// its data is a list of applications.
fn is_mapping(name: &str, znode: &Znode) -> bool {
    let is_class = |class: &str| class.starts_with(|first: char| first.is_ascii_uppercase());
    let is_listed = |byte: &u8| byte.is_ascii_alphanumeric() || b",-_.".contains(byte);

    name.matches('.').count() >= 2
        && name.rsplit('.').next().is_some_and(is_class)
        && !znode.data().is_empty()
        && znode.data().iter().all(is_listed)
}

const MISSING_PROVIDER: Fault = Fault {
    name: "service without a provider",
    evidence: Evidence::Run,
    fix: Guidance::Tried(
        "Calls to this service will fail unless its consumers also use another registry. Start a provider.",
    ),
};

/// Reports a service that has no provider. With application discovery, `providers` is empty even if
/// the applications in `mapping` have instances (3.3.6).
fn missing_provider(service: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    let mut consumers = service.find("consumers/*");
    consumers.retain(|(_, consumer)| consumer.is_ephemeral());
    if consumers.is_empty()
        || !pattern::is_absent(service.znode, "providers/*")
        || may_have_instances(service)
    {
        return;
    }

    let count = saturating_u32(consumers.len());
    let (first, _) = consumers.swap_remove(0);
    let symptom = service.symptom(
        service.path.clone(),
        first,
        SymptomKind::NoProvider,
        &MISSING_PROVIDER,
    );

    let mapping = mapping_of(service.path).and_then(|path| service.tree.get(&path));
    let name = mapping.and_then(|mapping| displayable(str::from_utf8(mapping.data()).ok()?));
    found.push(Symptom {
        count,
        process: name.clone(),
        name,
        ..symptom
    });
}

/// The znode that names the applications of a service.
pub(crate) fn mapping_of(service: &ZnodePath) -> Option<ZnodePath> {
    service
        .parent()?
        .child("mapping")
        .ok()?
        .child(service.name())
        .ok()
}

/// Whether an application that `mapping` names for this service has a registered instance, or the
/// console cannot tell. The *group* is the parent of the service, usually `/dubbo`.
fn may_have_instances(service: &ApplicationRoot<'_>) -> bool {
    let Some(group) = service.path.parent() else {
        return true;
    };
    let Some(top) = service.tree.get(&group) else {
        return true;
    };

    let mappings = top.child("mapping");
    let mapping = mappings.and_then(|mappings| mappings.child(service.path.name()));
    if mappings.is_some_and(|mappings| !mappings.shows_children())
        || mapping.is_some_and(|mapping| !mapping.readable())
    {
        return true;
    }

    // For the default group, the instances are in its sibling `services`. For any other group, they
    // are in the group itself.
    let beside = group
        .parent()
        .and_then(|parent| service.tree.get(&parent)?.child("services"));
    let applications = mapping.and_then(|mapping| str::from_utf8(mapping.data()).ok());
    applications
        .unwrap_or_default()
        .split_terminator(',')
        .any(|application| {
            let mut lists = beside.into_iter().chain([top]);
            lists.any(|list| !pattern::is_absent(list, &format!("{application}/*")))
        })
}
