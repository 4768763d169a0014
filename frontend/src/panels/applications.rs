//! The cells of an application, for its list and the Overview.

use leptos::prelude::*;
use zooscope_protocol::stream::view::{Application, ApplicationList};

use crate::components::{Icon, dynamic, icon, level_class, level_mark, level_of, text_of};
use crate::format::{UNKNOWN, format_number, format_rate, or_unknown, split_address, visible_name};
use crate::panels::list::Row;
use crate::state::ClusterState;
use crate::text;

/// The keys of the largest applications, at most four, which have their own colour in the list.
#[derive(Clone, Copy)]
pub(crate) struct LargestApplications(pub(crate) Memo<Vec<String>>);

impl LargestApplications {
    /// Returns the CSS class of an application's colour. It is empty unless the application is
    /// among the largest. Reactive.
    pub(crate) fn class(self, key: &str) -> &'static str {
        let keys = self.0.read();
        let mut colours = keys
            .iter()
            .zip(["series-1", "series-2", "series-3", "series-4"]);
        colours
            .find(|(own, _)| *own == key)
            .map_or("", |(_, class)| class)
    }
}

/// Renders the icon of an application: its initials if it is known, and otherwise a folder.
pub(crate) fn application_tile(application: Row<Application>) -> AnyView {
    let largest = use_context::<LargestApplications>();
    let identity = Memo::new(move |_| {
        let application = application.read();
        let application = application.as_ref()?;
        Some((application.key.clone(), application.name.clone()))
    });

    dynamic(move || {
        let (key, name) = identity.get()?;
        let colour = largest.map_or("", |largest| largest.class(&key));
        let content = match name {
            Some(name) => name.chars().take(2).collect::<String>().into_any(),
            None => icon(Icon::FOLDER).into_any(),
        };
        Some(view! { <span class=format!("application-tile {colour}") aria-hidden="true">{content}</span> })
    })
    .into_any()
}

/// A name, with its address below it.
pub(crate) fn process_label(name: &str) -> AnyView {
    let (own, address) = split_address(name);
    let address =
        address.map(|address| view! { <span class="quiet mono cut">{address.to_owned()}</span> });

    view! { <span class="process-label" title=name.to_owned()><span class="cut">{own.to_owned()}</span> {address}</span> }.into_any()
}

pub(crate) fn keys(list: &ApplicationList) -> Vec<String> {
    list.items
        .iter()
        .map(|application| application.key.clone())
        .collect()
}

pub(crate) fn find(list: &ApplicationList, key: &str) -> Option<Application> {
    list.items
        .iter()
        .find(|application| application.key == key)
        .cloned()
}

pub(crate) fn application_name(application: Row<Application>) -> AnyView {
    let is_known = application
        .read_untracked()
        .as_ref()
        .is_some_and(|application| application.name.is_some());
    let subtitle = text_of(application, |application| {
        visible_name(&text::application_subtitle(application))
    });

    view! {
        <span class="application-name" class:known=is_known>
            {application_tile(application)}
            <span class="application-title cut">{text_of(application, |application| visible_name(application.title()))}</span>
            <span class="application-subtitle cut" title=subtitle>{subtitle}</span>
        </span>
    }
    .into_any()
}

pub(crate) fn leader(application: Row<Application>) -> AnyView {
    let name = Memo::new(move |_| {
        Some(text::process_name(
            application.read().as_ref()?.leader.as_ref()?,
        ))
    });
    dynamic(move || {
        name.get()
            .map_or_else(|| UNKNOWN.into_any(), |name| process_label(&name))
    })
    .into_any()
}

pub(crate) fn member_count(application: &Application) -> String {
    let count = (application.members > 0).then(|| format_number(application.members.into()));
    or_unknown(count.map(|count| text::lower_bound(application.usage.is_partial, count)))
}

pub(crate) fn znode_count(application: &Application) -> String {
    text::lower_bound(
        application.usage.is_partial,
        format_number(application.usage.znodes),
    )
}

/// Formats the changes per second. If some of the application's znodes are left out of the mirror,
/// the rate is only a lower bound, and a rate of 0 is shown as unknown.
pub(crate) fn change_rate(application: &Application) -> String {
    let usage = application.usage;
    let rate = usage
        .changes_per_second
        .filter(|rate| *rate > 0.0 || !usage.is_partial);
    text::lower_bound(usage.is_partial && rate.is_some(), format_rate(rate))
}

/// Renders the number of an application's problems. If there are none, it shows a check mark only
/// if the console could see enough to be sure, and otherwise a dash.
pub(crate) fn problem_count(application: Row<Application>) -> AnyView {
    let has_evidence = expect_context::<ClusterState>().has_evidence;
    let problems = Memo::new(move |_| {
        let application = application.read();
        let application = application.as_ref()?;
        Some((level_of(application.severity?), application.problems))
    });

    let is_partial = Memo::new(move |_| {
        let application = application.read();
        application
            .as_ref()
            .is_some_and(|application| application.usage.is_partial)
    });
    let is_leader_unchecked = Memo::new(move |_| {
        let application = application.read();
        application
            .as_ref()
            .is_some_and(|application| application.is_leader_unchecked)
    });

    dynamic(move || match problems.get() {
        Some((level, count)) => {
            let class = format!("pill {}", level_class(level));
            view! { <span class=class data-testid="application-problems">{level_mark(level)} {count}</span> }.into_any()
        }
        None if is_partial.get() => {
            view! { <span class="quiet" title="None found, but some of its znodes are left out.">{UNKNOWN}</span> }.into_any()
        }
        None if is_leader_unchecked.get() => {
            view! { <span class="quiet" title=text::LEADER_UNCHECKED>{UNKNOWN}</span> }.into_any()
        }
        None if has_evidence.get() => {
            view! { <span class="mark ok" role="img" aria-label="None found" title="None found">{icon(Icon::CHECK)}</span> }.into_any()
        }
        None => UNKNOWN.into_any(),
    })
    .into_any()
}
