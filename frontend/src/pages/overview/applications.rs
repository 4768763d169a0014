//! The Overview's section with the first few applications.

use leptos::prelude::*;
use zooscope_protocol::stream::view::ApplicationList;

use crate::components::{keyed_rows, latest, text_of, when};
use crate::panels::applications::{
    application_name, change_rate, find, keys, leader, member_count, problem_count, znode_count,
};
use crate::router::{Page, Router};
use crate::state::{use_view, views};

pub(crate) fn application_section() -> AnyView {
    const MAX_ROWS: u32 = 10;

    let router = expect_context::<Router>();
    let view = use_view(|| views::Applications {
        query: String::new(),
        limit: MAX_ROWS,
    });
    let list = view.select(ApplicationList::clone);

    let row = move |key: String, _| {
        let href = router.live_href(Page::Application(key.clone()));
        let application = latest(move || find(&list.read(), &key));

        view! {
            <tr data-testid="overview-application">
                <td class="o-path"><a class="row-link" href=href>{application_name(application)}</a></td>
                <td class="cut" data-label="Leader">{leader(application)}</td>
                <td class="right num" data-label="Members">{text_of(application, member_count)}</td>
                <td class="right num" data-label="Znodes">{text_of(application, znode_count)}</td>
                <td class="right num" data-label="Changes/s">{text_of(application, change_rate)}</td>
                <td class="right" data-label="Problems">{problem_count(application)}</td>
            </tr>
        }
        .into_any()
    };

    let panel = move || {
        view! {
            <section class="panel">
                <header class="panel-head">
                    <h2>"Applications"</h2>
                    <span class="spacer"></span>
                    <a class="link" href=router.live_href(Page::Applications)>"All applications"</a>
                </header>
                <table class="summary o-applications" aria-label="Applications">
                    <thead>
                        <tr>
                            <th scope="col" class="o-path">"Application and root"</th>
                            <th scope="col">"Leader"</th>
                            {["Members", "Znodes", "Changes/s", "Problems"]
                                .map(|title| view! { <th scope="col" class="o-count right">{title}</th> })}
                        </tr>
                    </thead>
                    <tbody>{keyed_rows(move || keys(&list.read()), row)}</tbody>
                </table>
            </section>
        }
        .into_any()
    };
    when(move || list.read().total > 0, panel).into_any()
}
