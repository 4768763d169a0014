//! Shows the links that the configuration defines, such as a link to the logs of a holder.

use leptos::prelude::*;
use zooscope_protocol::Timestamp;
use zooscope_protocol::api::link::{Link, LinkClient, Period, links};

use crate::components::{Icon, icon, keyed_rows, when};
use crate::router::Router;
use crate::state::{CurrentUser, Stream};

/// The clients and the period that the configured links of a page refer to.
pub(crate) struct LinkSubject {
    pub(crate) clients: Vec<LinkClient>,
    pub(crate) since: Option<Timestamp>,
    /// The end of the period. `None` stands for the time that the page shows.
    pub(crate) until: Option<Timestamp>,
}

/// Renders the configured links for `subject`, which may read signals. It renders nothing if no
/// link applies.
pub(crate) fn configured_links(
    subject: impl Fn() -> Option<LinkSubject> + Send + Sync + 'static,
) -> AnyView {
    let router = expect_context::<Router>();
    let user = expect_context::<CurrentUser>();
    let clock = expect_context::<Stream>().clock;

    let templates = Memo::new(move |_| user.with(|user| user.links.clone()));
    let current = move || {
        let templates = templates.read();
        let templates = templates.as_ref().filter(|all| !all.is_empty())?;
        let subject = subject()?;

        let until = subject.until.unwrap_or_else(|| Timestamp(clock.now()));
        let period = Period::around(subject.since, until);
        Some(links(
            templates,
            &router.cluster(),
            &subject.clients,
            period,
        ))
    };
    link_buttons(Memo::new(move |_| current().unwrap_or_default()))
}

/// Renders a button for each link. The buttons are keyed by their label, so that one keeps the
/// focus while the period in its URL changes.
fn link_buttons(links: Memo<Vec<Link>>) -> AnyView {
    let labels = move || -> Vec<(usize, String)> {
        links.read().iter().map(Link::label).enumerate().collect()
    };
    let button = move |(index, label): (usize, String), _| {
        let href = move || Some(links.read().get(index)?.url.clone());
        let title = format!("{label} (opens in a new tab)");

        view! {
            <a class="button small" href=href title=title target="_blank" rel="noopener noreferrer" data-testid="configured-link">
                <span>{label}</span> {icon(Icon::EXTERNAL)}
            </a>
        }
    };

    let buttons =
        move || view! { <span class="configured-links">{keyed_rows(labels, button)}</span> };
    when(move || !links.read().is_empty(), buttons).into_any()
}
