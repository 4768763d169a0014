//! Badges for findings, recipes and environments.

use leptos::prelude::*;
use zooscope_protocol::fact::limit::TimeLimit;
use zooscope_protocol::{
    Confidence, Environment, Finding, FindingCode, RecipeNames, TeamNote, ZnodePath,
};

use crate::components::{
    Icon, dynamic, icon, level_class, level_mark, level_of, path_suffix, prose, sized_icon,
};
use crate::format::{Level, recipe_title};
use crate::router::{PANEL, Page, Route, Router, WATCHES_PANEL};
use crate::state::{ClusterState, is_first_start, shows_files};
use crate::text;

pub(crate) fn error_message(sentence: &str) -> impl IntoView + use<> {
    view! { <p class="form-error">{level_mark(Level::Warn)} <span>{prose(sentence)}</span></p> }
}

pub(crate) fn finding_list(findings: &[Finding]) -> impl IntoView + use<> {
    let rows: Vec<_> = findings
        .iter()
        .map(|finding| finding_item(finding, evidence_links(&finding.members)))
        .collect();
    (!rows.is_empty()).then(|| view! { <ul class="findings">{rows}</ul> })
}

pub(crate) fn finding_item(finding: &Finding, details: impl IntoView + 'static) -> AnyView {
    let level = level_of(finding.severity);

    view! {
        <li class=format!("finding {}", level_class(level)) data-testid="finding" data-code=finding.code().to_string()>
            {level_mark(level)}
            <div class="grow">{prose(&finding.statement.to_string())} {watches_link(finding)} {finding_note(finding)} {details}</div>
        </li>
    }
    .into_any()
}

/// Renders the link from a finding about needless watches to the count of all watches. That count
/// is not available for the past.
pub(crate) fn watches_link(finding: &Finding) -> Option<AnyView> {
    let code = finding.code();
    if !matches!(code, FindingCode::Herd | FindingCode::PhantomWaiter) {
        return None;
    }

    let cluster = untrack(|| expect_context::<Router>().cluster());
    let route = Route::new(&cluster, Page::Ensemble).with(PANEL, WATCHES_PANEL);
    Some(view! { " " <a class="link watches-link" href=route.href()>"Find the clients with the most watches"</a> }.into_any())
}

pub(crate) fn finding_note(finding: &Finding) -> Option<AnyView> {
    finding.note.as_deref().map(team_note)
}

/// Renders a team's note with its runbook link. The server accepts only `http` and `https` URLs for
/// runbooks.
pub(crate) fn team_note(note: &TeamNote) -> AnyView {
    let text = note.text.clone().unwrap_or_default();
    let link = note.runbook.clone().map(|url| {
        view! { <a class="link" href=url target="_blank" rel="noopener noreferrer">"Open runbook"</a> }
    });

    view! { <p class="team-note" data-testid="team-note"><span class="strong">"Note:"</span> " " {text} " " {link}</p> }.into_any()
}

pub(crate) fn evidence_links(members: &[ZnodePath]) -> impl IntoView + use<> {
    let router = expect_context::<Router>();
    let link = |path: &ZnodePath| {
        let tree_path = path.to_string();
        let title = format!("{tree_path} in the tree");
        let href = router.live_href(Page::Tree(Some(tree_path)));
        view! { <a class="link mono" href=href title=title>{path_suffix(path.as_str())}</a> }
    };

    let links: Vec<_> = members.iter().map(link).collect();
    (!links.is_empty()).then(|| {
        view! {
            <details class="detection">
                <summary class="quiet">"Evidence"</summary>
                <span class="evidence">{links}</span>
            </details>
        }
    })
}

/// The library and kind of a lock or queue. The tooltip names all recipes with this layout.
pub(crate) fn recipe_facts(
    kind: &'static str,
    recipe: &RecipeNames,
    confidence: Confidence,
) -> impl IntoView + use<> {
    let doubt = (confidence == Confidence::Likely).then(|| {
        let (word, hint) = text::confidence(confidence);
        view! { <span title=hint>{word}</span> }
    });

    view! { <span title=recipe.to_string() data-testid="recipe">{recipe_title(recipe, kind)}</span> {doubt} }
}

/// Names the application that owns a znode, a lock or a queue.
pub(crate) fn application_chip(application: Option<&str>) -> Option<AnyView> {
    let name = application?.to_owned();
    let title = format!("Belongs to {name}. Changes need a policy rule.");
    Some(
        view! { <span class="chip accent" title=title data-testid="application">{name}</span> }
            .into_any(),
    )
}

/// Marks a znode that the console may not read.
pub(crate) fn locked_chip() -> AnyView {
    view! {
        <span class="chip warn locked" title=text::NOT_READABLE data-testid="locked">
            {sized_icon(Icon::LOCK, "11")} "no read access"
        </span>
    }
    .into_any()
}

pub(crate) fn protection_note(reason: String) -> impl IntoView {
    view! { <p class="aside" data-testid="protection"><span class="strong">"Protected:"</span> " " {prose(&reason)}</p> }
}

pub(crate) fn detection_note(explanation: String) -> impl IntoView {
    view! {
        <details class="footnote detection" data-testid="detection-reason">
            <summary>"Detection details"</summary>
            <p>{prose(&explanation)}</p>
        </details>
    }
}

/// Renders the label of an environment, or returns `None` if it has no label.
pub(crate) fn environment_label(environment: &Environment) -> Option<AnyView> {
    let label = text::capitalized(&text::environment(environment)?);
    let class = format!("environment env-{}", environment.colour);
    let production = environment.production;

    let label = view! {
        <span
            class=class
            class:production=production
            title=text::environment_hint(environment)
            data-testid="environment"
            data-colour=environment.colour.to_string()
        >
            {production.then(|| icon(Icon::SHIELD))} <span class="cut">{label}</span>
        </span>
    };

    Some(label.into_any())
}

#[component]
pub(crate) fn EnvironmentLabel() -> impl IntoView {
    let cluster = expect_context::<ClusterState>();
    let environment = Memo::new(move |_| Some(cluster.info.read().as_ref()?.environment.clone()));
    dynamic(move || environment.read().as_ref().and_then(environment_label))
}

/// Returns the CSS classes of the page's outermost element. They give the colour of the
/// environment, and say whether the data may be outdated. Reactive.
pub(crate) fn frame_class(cluster: ClusterState) -> String {
    let mut class = "app".to_owned();
    if cluster.is_stale() {
        class.push_str(" stale");
    }

    if is_first_start() {
        class.push_str(" without-cluster");
    }

    if shows_files() {
        class.push_str(" shows-files");
    }

    if let Some(info) = &*cluster.info.read()
        && text::environment(&info.environment).is_some()
    {
        class.push_str(&format!(" in-environment env-{}", info.environment.colour));
    }

    class
}

/// Renders a note that says after how long a hold, a claim or a pause would be a problem, and why.
pub(crate) fn limit_note(subject: &'static str, limit: Memo<Option<TimeLimit>>) -> AnyView {
    let note = move || {
        let sentences = limit.get()?.explanation(subject);
        let text = text::with_whole_durations(&sentences);
        Some(view! { <p class="quiet footnote" data-testid="time-limit">{text}</p> })
    };
    dynamic(note).into_any()
}
