//! The form that tests, adds and changes a cluster.

use leptos::prelude::*;
use zooscope_protocol::Severity;
use zooscope_protocol::api::cluster_settings::{ClusterForm, ClusterSettings, PasswordScheme};
use zooscope_protocol::api::command;
use zooscope_protocol::api::precondition::version_of;
use zooscope_protocol::cluster::connection_test::ConnectionTest;

use super::Clusters;
use super::draft::{Authentication, Draft, ENVIRONMENTS};
use super::test_result::test_result;
use crate::api;
use crate::browser::{find_element, set_focus};
use crate::components::{
    Submission, button, checkbox, form_footer, segmented_control, select_field, when,
};
use crate::router::{Page, Route, Router};
use crate::state::Toasts;

const AUTHENTICATIONS: [(Authentication, &str); 4] = [
    (Authentication::None, "None"),
    (Authentication::Password(PasswordScheme::Digest), "Digest"),
    (Authentication::Password(PasswordScheme::Sasl), "SASL"),
    (Authentication::Certificate, "Certificate"),
];
const CERTIFICATE_HINT: &str = "-----BEGIN CERTIFICATE-----";

/// Renders the form. `saved` is the cluster to edit, or `None` to add one.
pub(super) fn cluster_form(saved: Option<ClusterSettings>, clusters: Clusters) -> AnyView {
    let (title, verb) = match &saved {
        Some(saved) => (format!("Edit {}", saved.name), "Save changes"),
        None => ("Add cluster".to_owned(), "Add cluster"),
    };
    let saved_address = saved.as_ref().map(|saved| saved.address.clone());
    let draft = saved.map(Draft::of).unwrap_or_default();
    let submission = Submission::default();

    // A test result is shown only as long as the connection settings in the form stay the same.
    let connection = Memo::new(move |_| connection_of(draft.request()));
    let tested = RwSignal::new(None);
    let result = Memo::new(move |_| {
        let (request, result) = tested.get()?;
        (request == connection.get()).then_some(result)
    });

    let is_failed = move || result.read().as_ref().is_some_and(has_failed);

    let save = saver(draft, submission, clusters);
    let testing = Submission::default();
    let saves_after_test = StoredValue::new(false);
    // This tests the connection. With `then_save`, the cluster is saved afterwards unless the test
    // has failed.
    let test = move |then_save: bool| {
        let request = untrack(|| draft.request());
        saves_after_test.set_value(then_save);
        tested.set(None);
        testing.error.set(None);
        submission.error.set(None);

        testing.send(async move {
            let answer = api::write_console(command::TestConnection {}, &request).await?;
            tested.try_set(Some((connection_of(request), answer)));
            testing.reset();

            // The form may have been changed or closed meanwhile.
            let current = result.try_get_untracked().flatten();
            if current.is_some_and(|test| !has_failed(&test)) && saves_after_test.get_value() {
                save();
            }
            Ok(())
        });
    };

    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        testing.error.set(None);

        // A new address is tested before it is saved. Once a result is shown, submitting saves the
        // cluster even if the test has failed.
        let is_new_address = saved_address != Some(connection.get_untracked().settings.address);
        if is_new_address && result.read_untracked().is_none() {
            test(true);
        } else {
            save();
        }
    };

    // The form of the first start has no Cancel button. It is the only form for a new cluster that
    // was not opened with "Add a cluster…".
    let cancel = (!draft.is_new() || clusters.is_adding.get_untracked()).then(|| {
        Effect::new(|| set_focus(find_element(".cluster-form input")));
        button("cluster-cancel", "Cancel", move || {
            clusters.edited.set(None);
            clusters.is_adding.set(false);
        })
    });

    let errors = view! { <div role="alert" data-testid="cluster-error">{testing.error_view()} {submission.error_view()}</div> };
    let main = view! {
        <button
            type="submit"
            class="button solid"
            data-testid="cluster-save"
            aria-disabled=move || submission.is_running.get().to_string()
        >
            {move || if is_failed() { "Save anyway" } else { verb }}
        </button>
    };

    view! {
        <form class="panel cluster-form" method="post" aria-label=verb on:submit=submit>
            <div class="cluster-fields">
                <h2 class="wide">{title}</h2>
                {address_fields(draft)}
                {authentication_fields(draft)}
                {tls_fields(draft)}
                {leave_out_field(draft)}
                {checkbox("Read-only", Some("Disables all actions in this cluster."), draft.read_only)}
            </div>
            {test_result(result, testing.is_running)}
            {form_footer(errors, (cancel, button("cluster-test", "Test connection", move || test(false))), main)}
        </form>
    }
    .into_any()
}

fn has_failed(test: &ConnectionTest) -> bool {
    test.worst() == Some(Severity::Critical)
}

/// Returns the form without the fields that make no difference to a connection test.
fn connection_of(mut form: ClusterForm) -> ClusterForm {
    form.settings.name.clear();
    form.settings.environment = Default::default();
    form.settings.read_only = false;
    form
}

fn saver(draft: Draft, submission: Submission, clusters: Clusters) -> impl Fn() + Copy {
    let router = expect_context::<Router>();
    let toasts = expect_context::<Toasts>();
    let is_new = draft.is_new();

    move || {
        let request = untrack(|| draft.request());
        let version = draft.saved.with_value(|saved| version_of(saved.as_ref()));
        submission.send(async move {
            let name = &request.settings.name;
            if is_new {
                api::send_console(command::AddCluster {}, &request).await?;
                router.navigate(Route::new(name, Page::Overview));
            } else {
                api::send_console(
                    command::ChangeCluster {
                        name: request.settings.name.clone(),
                        if_version: Some(version),
                    },
                    &request,
                )
                .await
                // After a conflict, the list must have the settings that another user has saved.
                .inspect_err(|_| clusters.refetch())?;
                clusters.edited.try_set(None);
                clusters.refetch();
            }

            toasts.show_success(format!("Saved {name}."));
            Ok(())
        });
    }
}

fn address_fields(draft: Draft) -> AnyView {
    // The saved consent to send the password unencrypted applies only to the saved address.
    if !draft.is_new() {
        Effect::watch(
            move || draft.address.get(),
            move |_, _, _| draft.allows_unencrypted.set(false),
            false,
        );
    }

    let name = draft.is_new().then(|| {
        let hint = Signal::derive(move || draft.default_name());
        text_field("Name", "cluster-name", draft.name, hint)
    });

    view! {
        <div class="wide">
            {text_field("Address", "cluster-address", draft.address, "zk1:2181,zk2:2181,zk3:2181".into())}
            <p class="help">"The connect string that your applications use."</p>
        </div>
        {name}
        {text_field("Chroot (optional)", "cluster-chroot", draft.chroot, "/".into())}
        {select_field("Environment", &ENVIRONMENTS, draft.colour, "cluster-environment")}
    }
    .into_any()
}

fn authentication_fields(draft: Draft) -> AnyView {
    let choice = segmented_control(
        "Authentication",
        AUTHENTICATIONS.to_vec(),
        move || draft.authentication.get(),
        move |chosen| draft.authentication.set(chosen),
    );

    let password = move || {
        view! {
            {text_field("User", "cluster-user", draft.user, Signal::default())}
            <label class="form-field">
                <span>"Password"</span>
                <input
                    type="password"
                    autocomplete="new-password"
                    placeholder=secret_hint(draft)
                    data-testid="cluster-password"
                    bind:value=draft.password
                />
            </label>
        }
    };

    view! {
        <div class="form-field wide"><span>"Authentication"</span> <div>{choice}</div></div>
        {when(move || draft.has_password(), password)}
    }
    .into_any()
}

fn tls_fields(draft: Draft) -> AnyView {
    let switch = move || view! { <div class="wide" data-testid="cluster-tls">{checkbox("TLS", None, draft.tls)}</div> };

    let consent = move || {
        let risk = "Anybody on the network path can capture it.";
        let consent = checkbox(
            "Send the password without TLS",
            Some(risk),
            draft.allows_unencrypted,
        );
        view! { <div class="wide" data-testid="cluster-unencrypted">{consent}</div> }
    };

    let ca = move || {
        text_area(
            "CA certificate",
            "cluster-ca",
            draft.ca,
            CERTIFICATE_HINT.into(),
        )
    };
    let certificate = move || {
        let hint = Signal::derive(move || match draft.has_password() {
            true => "Only if the servers ask for one".to_owned(),
            false => CERTIFICATE_HINT.to_owned(),
        });

        view! {
            {text_area("Client certificate", "cluster-certificate", draft.certificate, hint)}
            {text_area("Private key", "cluster-key", draft.key, secret_hint(draft))}
        }
    };

    view! {
        {when(move || draft.authentication.get() != Authentication::Certificate, switch)}
        {when(move || draft.has_password() && !draft.has_tls(), consent)}
        {when(move || draft.has_tls(), ca)}
        {when(move || draft.offers_certificate(), certificate)}
    }
    .into_any()
}

fn leave_out_field(draft: Draft) -> AnyView {
    let hint = "/app/logs\n/tables/*/blocks".into();
    view! {
        <div class="wide">
            {text_area("Subtrees to leave out (optional)", "cluster-leave-out", draft.leave_out, hint)}
            <p class="help">"One path or pattern per line. The console does not read the znodes below them, and detects no problems there."</p>
        </div>
    }
    .into_any()
}

fn secret_hint(draft: Draft) -> Signal<String> {
    Signal::derive(move || match draft.keeps_secrets() {
        true => "Unchanged".to_owned(),
        false if draft.is_new() => String::new(),
        false => "Enter it again".to_owned(),
    })
}

fn text_field(
    label: &'static str,
    testid: &'static str,
    value: RwSignal<String>,
    hint: Signal<String>,
) -> AnyView {
    view! {
        <label class="form-field">
            <span>{label}</span>
            <input autocomplete="off" autocapitalize="none" spellcheck="false" placeholder=hint data-testid=testid bind:value=value/>
        </label>
    }
    .into_any()
}

fn text_area(
    label: &'static str,
    testid: &'static str,
    value: RwSignal<String>,
    hint: Signal<String>,
) -> AnyView {
    view! {
        <label class="form-field wide">
            <span>{label}</span>
            <textarea rows="3" autocomplete="off" spellcheck="false" placeholder=hint data-testid=testid bind:value=value></textarea>
        </label>
    }
    .into_any()
}
