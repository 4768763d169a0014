//! Remedies for the holders that block a lock, safest first, and fixes for its findings.

use leptos::prelude::*;
use zooscope_protocol::action::remedy::{Remedy, RemedyKind};
use zooscope_protocol::cluster::notice::ADDRESSES_NEED_WHITELIST;
use zooscope_protocol::finding::holds::HoldDoubt;
use zooscope_protocol::stream::view::LockDetail;
use zooscope_protocol::{Confidence, Finding, Member, ZnodePath};

use crate::components::{
    config_line, copy_stop_button, countdown, dynamic, evidence_links, finding_item, footnote,
    keyed_rows, latest, path_suffix, prose, remedy_button, stop_command, when,
};
use crate::format::{member_name, short_session};
use crate::router::{Page, Router};
use crate::text;

/// The same sample of the lock that the rest of its page shows, or `None` until it has arrived.
type Line = ReadSignal<Option<LockDetail>>;

/// Renders the panel *Options*. It renders nothing unless a problem names a holder.
pub(crate) fn remedy_section(line: Line, lock: &ZnodePath) -> impl IntoView + use<> {
    let lock = lock.clone();
    // The remedies are listed in the same order as the holders further up on the page.
    let paths = select(line, move |detail: &LockDetail| {
        let has_remedies = |holder: &&Member| remedies_of(detail, &holder.path).is_some();

        let holders = detail
            .holders
            .iter()
            .filter(|holder| blockers(detail).contains(&holder.path))
            .filter(has_remedies);
        let mut paths: Vec<_> = holders.map(|holder| holder.path.clone()).collect();
        // Several holders can be listed in one znode, and then have the same path.
        paths.dedup();
        paths
    });

    let without_remedies = select(line, move |detail: &LockDetail| {
        blockers(detail)
            .iter()
            .filter(|holder| remedies_of(detail, holder).is_none())
            .count()
    });

    let rest = move || {
        let count = without_remedies.get();
        (count > 0).then(|| footnote(text::holders_without_remedies(count)))
    };

    let subject = select(line, move |detail: &LockDetail| {
        let sole = detail
            .holders
            .iter()
            .find(|holder| *paths.read() == [holder.path.clone()]);
        sole.map(|holder| format!(" for {}", member_name(holder)))
    });

    let content = move || {
        let lock = lock.clone();
        let row =
            move |path, index: ReadSignal<usize>| holder_remedies(line, lock.clone(), path, index);

        view! {
            <section class="panel options live-only" class:several=move || { paths.read().len() > 1 } data-testid="remedies">
                <header class="panel-head"><h2 class="cut">"Options" {move || subject.get()}</h2> <span class="quiet">"Safest first"</span></header>
                {keyed_rows(move || paths.get(), row)}
                {dynamic(rest)}
            </section>
        }
    };

    when(move || !paths.read().is_empty(), content)
}

fn blockers(detail: &LockDetail) -> &[ZnodePath] {
    detail.lock.as_ref().map_or(&[], |lock| &lock.blame.holders)
}

fn select<T: Default + PartialEq + Send + Sync + 'static>(
    line: Line,
    part: impl Fn(&LockDetail) -> T + Send + Sync + 'static,
) -> Memo<T> {
    Memo::new(move |_| line.read().as_ref().map(&part).unwrap_or_default())
}

fn remedies_of<'a>(detail: &'a LockDetail, holder: &ZnodePath) -> Option<&'a [Remedy]> {
    let of_holder = detail.remedies.iter().find(|other| other.path == *holder)?;
    Some(&of_holder.remedies)
}

/// Renders the remedies for one holder. Only the first holder, at `index` 0, starts unfolded. If
/// there is only one holder, its name is shown in the panel's title instead of here.
fn holder_remedies(
    line: Line,
    lock: ZnodePath,
    path: ZnodePath,
    index: ReadSignal<usize>,
) -> AnyView {
    let holder_path = path.clone();
    let member = select(line, move |detail: &LockDetail| {
        detail
            .holders
            .iter()
            .find(|holder| holder.path == holder_path)
            .cloned()
    });

    let name = latest(move || member.read().as_ref().map(member_name));

    let holder_path = path.clone();
    let current = select(line, move |detail: &LockDetail| {
        remedies_of(detail, &holder_path).map(<[Remedy]>::to_vec)
    });
    let remedy_of = move |kind: RemedyKind| {
        let remedies = current.read();
        let mut remedies = remedies.iter().flatten();
        remedies.find(|remedy| remedy.kind == kind).cloned()
    };

    let is_guess = select(line, |detail: &LockDetail| {
        let lock = detail.lock.as_ref();
        lock.is_some_and(|lock| {
            lock.confidence == Confidence::Likely || lock.blame.doubt == Some(HoldDoubt::Guess)
        })
    });
    let kinds = move || {
        let can_ask = remedy_of(RemedyKind::Revoke).is_some_and(|remedy| remedy.offered);
        let is_advised = |kind: &RemedyKind| *kind != RemedyKind::Release || !is_guess.get();
        Vec::from_iter(text::remedy_order(can_ask).into_iter().filter(is_advised))
    };
    let rows = keyed_rows(kinds, move |kind, _| {
        remedy_row(&lock, kind, Memo::new(move |_| remedy_of(kind)), member)
    });

    let path = path.to_string();
    let open = move || index.get() == 0;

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
) -> AnyView {
    let offered = Memo::new(move |_| remedy.read().as_ref().is_some_and(|remedy| remedy.offered));
    let line = Memo::new(move |_| remedy.read().as_ref().map(text::remedy_line));
    let advice = move || remedy.read().as_ref().map(text::remedy_advice);

    let expires = Memo::new(move |_| remedy.read().as_ref()?.expires);
    let expiry = move || {
        let time_left = countdown(expires.get()?);
        Some(
            view! { " Its session ends in " <span data-testid="remedy-ends">{time_left}</span> "." },
        )
    };
    let client = (kind == RemedyKind::Stop).then(|| client_link(remedy, member));
    let whitelist = Memo::new(move |_| remedy.read().as_ref()?.whitelist.clone());
    let setting = move || Some(config_line(ADDRESSES_NEED_WHITELIST, &whitelist.get()?));

    let lock = lock.clone();
    let button = move || match offered.get() {
        true => untrack(|| {
            remedy_button(&lock, kind, remedy, member).unwrap_or_else(|| copy_stop_button(remedy))
        }),
        false => ().into_any(),
    };

    view! {
        <li
            class="remedy"
            class:refused=move || !offered.get()
            data-testid="remedy"
            data-kind=kind.to_string()
            data-offered=move || offered.get().to_string()
        >
            <div class="remedy-text">
                <p><span class="strong">{text::remedy_title(kind)}</span> " " {client}</p>
                <p class="remedy-line" title=advice>{dynamic(move || line.read().as_deref().map(prose))} {dynamic(expiry)}</p>
                {stop_command(remedy)}
                {dynamic(setting)}
            </div>
            {dynamic(button)}
        </li>
    }
    .into_any()
}

/// Renders a link to the holder's session. That page shows the session's server, and everything
/// else that would end with the session.
fn client_link(remedy: Memo<Option<Remedy>>, member: Memo<Option<Member>>) -> AnyView {
    let router = expect_context::<Router>();
    let client = Memo::new(move |_| {
        let session = member.read().as_ref()?.session?;
        let remedy = remedy.get().filter(|remedy| remedy.offered)?;
        Some((session, remedy.client))
    });

    dynamic(move || {
        let (session, address) = client.get()?;
        let href = router.href(Page::Session(session.to_string()));
        let label = address.unwrap_or_else(|| short_session(session));
        Some(view! { <a class="link mono" href=href data-testid="remedy-client">{label}</a> })
    })
    .into_any()
}

/// Renders each finding with the fixes that belong to it. Fixes that match no finding follow at the
/// end.
pub(crate) fn findings_with_fixes(
    line: Line,
    lock: &ZnodePath,
    findings: Memo<Vec<Finding>>,
) -> impl IntoView + use<> {
    let fixes = select(line, |detail: &LockDetail| detail.fixes.clone());
    let lock = lock.clone();

    dynamic(move || {
        let mut remaining = fixes.get();
        let fix_row = |remedy: Remedy| fix_row(line, &lock, remedy);
        let finding_with_fixes = |finding: &Finding| {
            let fixes = remaining.extract_if(.., |remedy| fixes_finding(remedy, finding));
            let fixes = fixes.map(fix_row).collect_view();
            finding_item(finding, (evidence_links(&finding.members), fixes))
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

fn fix_row(line: Line, lock: &ZnodePath, remedy: Remedy) -> AnyView {
    let target = remedy.target.as_ref().map(|target| target.path.clone());
    let member = select(line, move |detail: &LockDetail| {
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
