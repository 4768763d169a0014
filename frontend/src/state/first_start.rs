//! Whether the console still waits for its first cluster.

use leptos::prelude::*;
use zooscope_protocol::api::cluster_settings::{ClusterList, ClusterOrigin};
use zooscope_protocol::api::request::ClusterSettingsRequest;

use crate::api;
use crate::router::Router;
use crate::state::{ClusterState, CurrentUser, use_fetch};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Setup {
    /// The state of the cluster or its settings have not arrived yet.
    Unknown,
    /// No cluster is configured, nothing answers at the default address, and the user may add a
    /// cluster.
    FirstStart,
    Done,
}

pub(crate) fn follow_setup(
    router: Router,
    cluster: ClusterState,
    user: CurrentUser,
) -> Memo<Setup> {
    // A first start is possible only if the cluster is unreachable and the user is an
    // administrator. This is `None` until both the cluster's status and the user are known.
    let is_possible = Memo::new(move |_| {
        let is_unreachable = cluster.info.read().as_ref()?.is_unreachable();
        user.session()?;
        Some(is_unreachable && user.is_administrator())
    });

    let list = use_fetch(
        move || (is_possible.get() == Some(true)).then(|| (router.cluster(), user.version())),
        |_| api::read_console(&ClusterSettingsRequest {}),
    );
    let shows_default_address = move |list: &ClusterList| {
        let name = router.cluster();
        let mut clusters = list.items.iter();
        list.refusal.is_none()
            && clusters
                .any(|known| known.origin == ClusterOrigin::Default && known.settings.name == name)
    };

    Memo::new(move |_| match is_possible.get() {
        None => Setup::Unknown,
        Some(false) => Setup::Done,
        Some(true) => match list.last_value(shows_default_address) {
            Some(true) => Setup::FirstStart,
            None if list.error().is_none() => Setup::Unknown,
            Some(false) | None => Setup::Done,
        },
    })
}

/// Whether the console is still waiting for its first cluster. Reactive.
pub(crate) fn is_first_start() -> bool {
    expect_context::<Memo<Setup>>().get() == Setup::FirstStart
}
