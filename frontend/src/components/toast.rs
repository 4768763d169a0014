//! Draws the toasts of `state/toasts.rs`.

use leptos::prelude::*;

use crate::components::{
    Icon, icon, icon_button, job_summary, keyed_rows, level_mark, prose, stop_job_button,
};
use crate::format::Level;
use crate::state::{Operations, Toast, ToastAction, ToastLink, Toasts};

#[component]
pub(crate) fn ToastList() -> impl IntoView {
    let toasts = expect_context::<Toasts>();
    let ids = move || toasts.shown.read().iter().map(|(id, _)| *id).collect();

    let row = move |id: u32, _| {
        let shown = toasts.shown.read_untracked();
        let (_, toast) = shown.iter().find(|(other, _)| *other == id)?;
        Some(toast_view(toast.clone(), move || toasts.dismiss(id)))
    };

    view! { <div class="toasts" role="status" aria-live="polite">{keyed_rows(ids, row)}</div> }
}

fn toast_view(toast: Toast, dismiss: impl Fn() + Copy + 'static) -> AnyView {
    let button = |testid: &'static str, ToastAction { label, run }| {
        let press = move |_| {
            dismiss();
            run();
        };
        view! { <button type="button" class="link" data-testid=testid on:click=press>{label}</button> }
    };

    let link = |link: ToastLink| {
        view! { <a class="link" href=link.route.href() data-testid=link.testid data-id=link.id>{link.label}</a> }
    };

    let mark = match toast.level {
        Level::Ok => view! { <span class="mark ok">{icon(Icon::CHECK)}</span> }.into_any(),
        level => level_mark(level).into_any(),
    };

    let caution = toast.caution.map(|caution| {
        view! { <p class="toast-caution" data-testid="toast-caution">{level_mark(Level::Warn)} <span>{caution}</span></p> }
    });

    let job = toast.job.map(|job| {
        let operations = expect_context::<Operations>();
        let id = job.id.clone();
        let progress = Memo::new(move |_| operations.get(&id)?.progress);

        let stop = stop_job_button(job, progress, "link", "toast-stop");
        (job_summary(progress), stop)
    });
    let (progress, stop) = job.unzip();

    view! {
        <div class="toast" data-testid="toast" data-outcome=(toast.level == Level::Ok).then_some("done")>
            {mark}
            <div class="toast-body">
                <p class="toast-message">{prose(&toast.message)}</p>
                {caution}
                {progress}
                <p class="toast-actions">
                    {toast.action.map(|action| button("toast-lead", action))}
                    {stop}
                    {toast.links.into_iter().map(link).collect_view()}
                    {toast.details.map(|action| button("toast-details", action))}
                </p>
            </div>
            {icon_button("Dismiss", Icon::CLOSE, None, dismiss)}
        </div>
    }
    .into_any()
}
