//! Remedies for each holder of a lock, safest first, and fixes for its findings.

use leptos::prelude::*;
use zooscope_protocol::remedy::{Remedy, RemedyKind};
use zooscope_protocol::view::LockDetail;
use zooscope_protocol::{Finding, Member, ZnodePath};

use crate::components::{
    CopyButton, countdown, dynamic, finding_item, footnote, keyed_rows, latest, path_suffix, prose,
    remedy_button, when,
};
use crate::format::{UNKNOWN, member_name, or_unknown};
use crate::state::ViewHandle;
use crate::text;

const REMEDY_KINDS: [RemedyKind; 3] = [RemedyKind::Revoke, RemedyKind::Stop, RemedyKind::Release];

pub(crate) fn remedy_section(view: ViewHandle, lock: &ZnodePath) -> impl IntoView + use<> {
    let lock = lock.clone();
    // In the order of the holders above.
    let paths = view.select(move |detail: &LockDetail| {
        let has_remedies = |holder: &&Member| remedies_of(detail, &holder.path).is_some();

        let holders = detail.holders.iter().filter(has_remedies);
        let mut paths: Vec<_> = holders.map(|holder| holder.path.clone()).collect();
        // Holders that are listed in one znode share its path.
        paths.dedup();
        paths
    });

    let without_remedies = view.select(move |detail: &LockDetail| {
        let znodes = detail.holders.chunk_by(|a, b| a.path == b.path).count();
        znodes.saturating_sub(detail.remedies.len())
    });

    let rest = move || {
        let count = without_remedies.get();
        (count > 0).then(|| footnote(text::holders_without_remedies(count)))
    };

    let content = move || {
        let lock = lock.clone();
        let row = move |path, index: ReadSignal<usize>| {
            holder_remedies(view, &lock, path, index.get_untracked())
        };

        view! {
            <section class="section live-only" data-testid="remedies">
                <header class="section-head"><h2>"Options, safest first"</h2></header>
                {keyed_rows(move || paths.get(), row)}
                {dynamic(rest)}
            </section>
        }
    };

    when(move || !paths.read().is_empty(), content)
}

fn remedies_of<'a>(detail: &'a LockDetail, holder: &ZnodePath) -> Option<&'a [Remedy]> {
    let of_holder = detail.remedies.iter().find(|other| other.path == *holder)?;
    Some(&of_holder.remedies)
}

/// Only the first holder, at `index` 0, starts unfolded.
fn holder_remedies(view: ViewHandle, lock: &ZnodePath, path: ZnodePath, index: usize) -> AnyView {
    let holder_path = path.clone();
    let member = view.select(move |detail: &LockDetail| {
        detail
            .holders
            .iter()
            .find(|holder| holder.path == holder_path)
            .cloned()
    });

    let name = latest(move || member.read().as_ref().map(member_name));
    let holder_path = path.clone();

    let remedy = move |kind: RemedyKind| {
        let holder_path = holder_path.clone();
        let remedy = view.select(move |detail: &LockDetail| {
            let remedies = remedies_of(detail, &holder_path)?;
            remedies.iter().find(|remedy| remedy.kind == kind).cloned()
        });

        remedy_row(lock, kind, remedy, member)
    };

    let rows: Vec<_> = REMEDY_KINDS.into_iter().map(remedy).collect();
    let path = path.to_string();
    let open = index == 0;

    view! {
        <details class="holder-remedies" data-testid="holder-remedies" data-path=path.clone() open=open>
            <summary title=path.clone()>
                <span class="strong">{dynamic(move || name.get())}</span>
                <span class="mono soft">{path_suffix(&path)}</span>
            </summary>
            <ol
                class="remedies"
                aria-label=move || format!("Options for {}, safest first", name.get().unwrap_or_default())
            >
                {rows}
            </ol>
        </details>
    }
    .into_any()
}

fn remedy_row(
    lock: &ZnodePath,
    kind: RemedyKind,
    remedy: Memo<Option<Remedy>>,
    member: Memo<Option<Member>>,
) -> impl IntoView + use<> {
    let offered = Memo::new(move |_| remedy.read().as_ref().is_some_and(|remedy| remedy.offered));
    let reason = Memo::new(move |_| {
        remedy
            .read()
            .as_ref()
            .map(|remedy| remedy.why.to_string())
            .unwrap_or_default()
    });

    let not_offered_chip =
        move || (!offered.get()).then(|| view! { <span class="chip">"not available"</span> });
    let facts = (kind == RemedyKind::Stop)
        .then(|| dynamic(move || offered.get().then(|| client_facts(remedy))));

    view! {
        <li
            class="remedy"
            class:refused=move || !offered.get()
            data-testid="remedy"
            data-kind=kind.to_string()
            data-offered=move || offered.get().to_string()
        >
            <div class="remedy-text">
                <p><span class="strong">{text::remedy_title(kind)}</span> " " {dynamic(not_offered_chip)}</p>
                <p class="soft">{dynamic(move || reason.with(|reason| prose(&text::as_sentence(reason))))}</p>
                {facts}
            </div>
            {remedy_button(lock, kind, remedy, member)}
        </li>
    }
}

fn client_facts(remedy: Memo<Option<Remedy>>) -> impl IntoView + use<> {
    let client = Memo::new(move |_| remedy.read().as_ref()?.client.clone());
    let server = Memo::new(move |_| remedy.read().as_ref()?.server.clone());
    let expiry = Memo::new(move |_| remedy.read().as_ref()?.expires);
    let ephemerals =
        Memo::new(move |_| remedy.read().as_ref().map_or(0, |remedy| remedy.ephemerals));

    let client_address = move || match client.get() {
        Some(client) => view! {
            <span data-testid="remedy-client">{client.clone()}</span> " "
            <CopyButton value=client what="address"/>
        }
        .into_any(),
        None => UNKNOWN.into_any(),
    };

    let expiry = move || {
        let expiry = expiry.get()?;
        Some(
            view! { <dt>"Session ends in"</dt><dd data-testid="remedy-ends">{countdown(expiry)}</dd> },
        )
    };

    view! {
        <dl class="facts remedy-facts">
            <dt>"Client"</dt>
            <dd class="mono">{dynamic(client_address)}</dd>
            <dt>"Connected to"</dt>
            <dd class="mono">{dynamic(move || or_unknown(server.get()))}</dd>
            {dynamic(expiry)}
            <dt>"Also deleted"</dt>
            <dd>{dynamic(move || text::many(u64::from(ephemerals.get()), "ephemeral znode", "ephemeral znodes"))}</dd>
        </dl>
    }
}

pub(crate) fn findings_with_fixes(
    view: ViewHandle,
    lock: &ZnodePath,
    findings: Memo<Vec<Finding>>,
) -> impl IntoView + use<> {
    let fixes = view.select(|detail: &LockDetail| detail.fixes.clone());
    let lock = lock.clone();

    dynamic(move || {
        let mut remaining = fixes.get();
        let fix_row = |remedy: Remedy| fix_row(view, &lock, remedy);
        let finding_with_fixes = |finding: &Finding| {
            let fixes = remaining.extract_if(.., |remedy| fixes_finding(remedy, finding));
            finding_item(finding, fixes.map(fix_row).collect_view())
        };

        let rows: Vec<_> = findings.read().iter().map(finding_with_fixes).collect();
        view! {
            {(!rows.is_empty()).then(|| view! { <ul class="findings">{rows}</ul> })}
            {remaining.into_iter().map(fix_row).collect_view()}
        }
    })
}

/// Whether the fix deletes a znode that the finding mentions.
fn fixes_finding(remedy: &Remedy, finding: &Finding) -> bool {
    remedy
        .target
        .as_ref()
        .is_some_and(|target| finding.members.contains(&target.path))
}

fn fix_row(view: ViewHandle, lock: &ZnodePath, remedy: Remedy) -> AnyView {
    let target = remedy.target.as_ref().map(|target| target.path.clone());
    let member = view.select(move |detail: &LockDetail| {
        let mut members = detail.waiters.iter().chain(&detail.holders);
        members
            .find(|member| Some(&member.path) == target.as_ref())
            .cloned()
    });

    let title = if remedy.offered {
        "Fix"
    } else {
        "Cannot be fixed now"
    };
    let reason = remedy.why.to_string();
    let offered = remedy.offered;

    let description = remedy.target.as_ref().map(|target| {
        format!(
            "Deletes only the znode `{}`. Its owner holds no lock.",
            target.path.name()
        )
    });

    let remedy = Memo::new(move |_| Some(remedy.clone()));

    view! {
        <div class="remedy fix" class:refused=!offered data-testid="fix" data-offered=offered.to_string()>
            <div class="remedy-text">
                <p class="strong">{title}</p>
                {description.map(|description| view! { <p>{prose(&description)}</p> })}
                <p class="soft">{prose(&text::as_sentence(&reason))}</p>
            </div>
            {remedy_button(lock, RemedyKind::Fix, remedy, member)}
        </div>
    }
    .into_any()
}
