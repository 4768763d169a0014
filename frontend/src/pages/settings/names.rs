//! The fields of a setting that few users need: the names of its znodes, with a preview of their
//! matches, and its actions.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::api::command;
use zooscope_protocol::tree::recipe::{DeclaredKind, IdentityDecoder, RecipeTrial, TrialMatch};

use super::draft::Draft;
use crate::browser::sleep;
use crate::components::{
    CopyButton, checkbox, dynamic, footnote, level_mark, path_text, prose, protection_note,
    select_field, when,
};
use crate::format::{Level, UNKNOWN, member_name, recipe_summary};
use crate::router::{Page, Router};
use crate::state::{Fetch, Load, use_fetch};
use crate::{api, text};

/// The delay between the last keystroke and the request for a preview.
const TYPING_DELAY: Duration = Duration::from_millis(300);

#[derive(Clone, Copy)]
struct TextInput {
    label: &'static str,
    hint: &'static str,
    help: Option<&'static str>,
    testid: &'static str,
}

const MEMBERS: TextInput = TextInput {
    label: "Member names",
    hint: "lock-(?<sequence>\\d{10})",
    help: Some(text::MEMBERS_HELP),
    testid: "recipe-members",
};
const READERS: TextInput = TextInput {
    label: "Reader names",
    hint: "read-.*",
    help: Some("Regular expression for members that request a read lock."),
    testid: "recipe-readers",
};
const CAPACITY: TextInput = TextInput {
    label: "Maximum number of holders",
    hint: "3",
    help: None,
    testid: "recipe-capacity",
};
const CLAIMS: TextInput = TextInput {
    label: "Directory of claims",
    hint: "{parent}/locks/{name}",
    help: Some("Where the consumers of a queue claim its items, such as Curator's lock path."),
    testid: "recipe-claims",
};
const ITEM_FIELDS: TextInput = TextInput {
    label: "Group items by",
    hint: "type, args.tenant",
    help: Some(
        "One or two JSON fields of a queue's items. The console stores the ten largest values of each.",
    ),
    testid: "recipe-fields",
};
const POINTER: TextInput = TextInput {
    label: "JSON pointer",
    hint: "/owner/host",
    help: None,
    testid: "recipe-pointer",
};
const RUNBOOK: TextInput = TextInput {
    label: "Runbook",
    hint: "https://wiki.example.com/billing",
    help: None,
    testid: "recipe-runbook",
};

pub(super) fn name_fields(draft: Draft) -> AnyView {
    let kind = Memo::new(move |_| draft.kind.get());
    let members = move || match kind.get() {
        Some(DeclaredKind::Plain) => None,
        Some(DeclaredKind::PriorityQueue) => Some(input(
            TextInput {
                help: Some(text::MEMBERS_PRIORITY_HELP),
                ..MEMBERS
            },
            draft.members,
        )),
        _ => Some(input(MEMBERS, draft.members)),
    };
    let of_kind = move || match kind.get() {
        Some(DeclaredKind::ReadWrite) => Some(input(READERS, draft.readers)),
        Some(DeclaredKind::Semaphore) => Some(input(CAPACITY, draft.capacity)),
        None | Some(DeclaredKind::Queue | DeclaredKind::PriorityQueue) => {
            Some(input(CLAIMS, draft.claims))
        }
        _ => None,
    };

    let is_json = move || matches!(*draft.identity.read(), IdentityDecoder::Json(_));
    let of_contenders = move || {
        view! {
            {select_field("Client name comes from", &text::IDENTITIES, draft.identity, "recipe-identity")}
            {when(is_json, move || input(POINTER, draft.pointer))}
            {checkbox("Members are persistent znodes", None, draft.persistent)}
            {checkbox("Names are never reused", Some(text::UNIQUE_HELP), draft.unique)}
        }
    };

    view! {
        <div class="setting-fields">
            {dynamic(members)}
            {dynamic(of_kind)}
            {when(move || kind.get().is_none_or(DeclaredKind::is_queue), move || input(ITEM_FIELDS, draft.item_fields))}
            {when(move || draft.has_names() && !kind.get().is_some_and(DeclaredKind::is_queue), of_contenders)}
            {input(RUNBOOK, draft.runbook)}
            {checkbox("Disable actions", Some(text::ACTIONS_OFF_HELP), draft.actions_off)}
        </div>
        {when(move || draft.has_names() && draft.whole().is_ok(), move || trial(draft))}
    }
    .into_any()
}

fn input(
    TextInput {
        label,
        hint,
        help,
        testid,
    }: TextInput,
    field: RwSignal<String>,
) -> AnyView {
    view! {
        <label class="form-field wide">
            <span>{label}</span>
            <input class="mono" type="text" placeholder=hint autocomplete="off" autocapitalize="off" spellcheck="false" data-testid=testid bind:value=field/>
            {help.map(|help| view! { <span class="help">{help}</span> })}
        </label>
    }
    .into_any()
}

fn trial(draft: Draft) -> AnyView {
    let router = expect_context::<Router>();
    let trial = use_fetch(
        move || Some((router.cluster(), draft.whole().ok()?)),
        |(cluster, setting)| async move {
            sleep(TYPING_DELAY).await;
            api::write(&cluster, command::TryRecipe {}, &setting).await
        },
    );

    view! { <div class="trial-answer" aria-live="polite" data-testid="trial">{dynamic(move || trial_result(trial))}</div> }.into_any()
}

fn trial_result(trial: Fetch<RecipeTrial>) -> AnyView {
    trial.with(|load| match load {
        // The previous result stays visible, greyed out.
        Load::Pending => match trial.last_value(recognised_paths) {
            Some(previous) => view! { <div class="old">{previous}</div> }.into_any(),
            None => view! { <p class="quiet">"Searching…"</p> }.into_any(),
        },
        Load::Failed(error) => view! {
            <p class="finding warn" role="alert" data-testid="trial-refused">
                {level_mark(Level::Warn)} <span class="grow">{prose(&error.message())}</span>
            </p>
        }
        .into_any(),
        Load::Ready(trial) => recognised_paths(trial).into_any(),
    })
}

fn recognised_paths(trial: &RecipeTrial) -> impl IntoView + use<> {
    let label = text::paths_match(trial.paths, trial.recognised);
    let rows: Vec<_> = trial.matches.iter().map(match_row).collect();
    let shown = rows.len();
    let rest = (trial.paths as usize).saturating_sub(shown);
    let toml = trial.toml.clone();

    view! {
        <p class="trial-count" data-testid="trial-count">{label}</p>
        {(trial.protected > 0).then(|| view! {
            <p class="finding warn" data-testid="trial-protected">
                {level_mark(Level::Warn)} <span class="grow">{text::protected_matches(trial.protected)}</span>
            </p>
        })}
        {(shown > 0).then(|| view! { <ul class="lines matches">{rows}</ul> })}
        {(shown > 0 && rest > 0).then(|| footnote(text::more(rest)))}
        <div class="toml-head">
            <span class="soft">"Configuration for zooscope.toml"</span>
            <CopyButton value=toml.clone() what="configuration"/>
        </div>
        <pre class="data" tabindex="0" aria-label="Configuration for zooscope.toml" data-testid="trial-toml">
            {toml}
        </pre>
    }
}

fn match_row(matched: &TrialMatch) -> impl IntoView + use<> {
    let router = expect_context::<Router>();
    let target = matched.path.to_string();
    let holders: Vec<String> = matched.holders.iter().map(member_name).collect();

    let holders = if holders.is_empty() {
        UNKNOWN.to_owned()
    } else {
        holders.join(", ")
    };

    let current_recipe = matched
        .today
        .as_ref()
        .map_or_else(|| "not detected".to_owned(), recipe_summary);

    view! {
        <li class="match">
            <a class="link mono" href=router.live_href(Page::Tree(Some(target)))>{path_text(matched.path.as_str())}</a>
            <p class="dots soft">
                <span>{text::trial_members(matched.members, matched.others)}</span>
                <span><span class="quiet">"Holder "</span> {holders}</span>
                <span class="num">{text::clients_wait(matched.waiting)}</span>
                <span><span class="quiet">"Currently "</span> {current_recipe}</span>
            </p>
            {matched.protection.as_ref().map(ToString::to_string).map(protection_note)}
        </li>
    }
}
