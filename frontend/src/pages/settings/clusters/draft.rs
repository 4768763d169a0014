//! The fields of the form for a cluster, and the request that they make.

use leptos::prelude::*;
use zooscope_protocol::api::cluster_settings::{
    ClusterForm, ClusterSettings, Login, PasswordScheme, Tls,
};
use zooscope_protocol::{Colour, Environment};

/// The environments that the form offers, each with its colour, its stored label, and its name in
/// the form.
pub(super) const ENVIRONMENTS: [(Colour, &str, &str); 5] = [
    (Colour::Grey, "", "None"),
    (Colour::Green, "development", "Development"),
    (Colour::Yellow, "test", "Test"),
    (Colour::Orange, "staging", "Staging"),
    (Colour::Violet, "production", "Production"),
];

/// Returns the form's choice for an environment. The API allows any colour for any environment, but
/// the form must show "Production" only for production.
fn choice_for(environment: &Environment) -> Colour {
    match environment.colour {
        _ if environment.production => Colour::Violet,
        Colour::Violet => Colour::Grey,
        colour => colour,
    }
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Authentication {
    #[default]
    None,
    Password(PasswordScheme),
    Certificate,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Draft {
    /// The saved settings of the cluster that is being edited.
    pub(super) saved: StoredValue<Option<ClusterSettings>>,
    pub(super) name: RwSignal<String>,
    pub(super) address: RwSignal<String>,
    pub(super) chroot: RwSignal<String>,
    pub(super) colour: RwSignal<Colour>,
    pub(super) read_only: RwSignal<bool>,
    /// The patterns of the subtrees to leave out, one on each line.
    pub(super) leave_out: RwSignal<String>,
    pub(super) authentication: RwSignal<Authentication>,
    pub(super) user: RwSignal<String>,
    pub(super) password: RwSignal<String>,
    pub(super) allows_unencrypted: RwSignal<bool>,
    pub(super) tls: RwSignal<bool>,
    pub(super) ca: RwSignal<String>,
    pub(super) certificate: RwSignal<String>,
    pub(super) key: RwSignal<String>,
}

impl Draft {
    pub(super) fn of(saved: ClusterSettings) -> Self {
        let draft = Self::default();
        draft.saved.set_value(Some(saved.clone()));
        draft.name.set(saved.name);
        draft.address.set(saved.address);
        draft.chroot.set(saved.chroot);
        draft.colour.set(choice_for(&saved.environment));
        draft.read_only.set(saved.read_only);
        draft.leave_out.set(saved.leave_out.join("\n"));
        draft
            .allows_unencrypted
            .set(saved.allow_unencrypted_password);

        if let Some(tls) = saved.tls {
            draft.tls.set(true);
            draft.ca.set(tls.ca);
            if let Some(certificate) = tls.certificate {
                draft.authentication.set(Authentication::Certificate);
                draft.certificate.set(certificate);
            }
        }

        if let Some(login) = saved.login {
            draft
                .authentication
                .set(Authentication::Password(login.scheme));
            draft.user.set(login.user);
        }
        draft
    }

    pub(super) fn is_new(self) -> bool {
        self.saved.read_value().is_none()
    }

    pub(super) fn has_password(self) -> bool {
        matches!(self.authentication.get(), Authentication::Password(_))
    }

    pub(super) fn has_tls(self) -> bool {
        self.tls.get() || self.authentication.get() == Authentication::Certificate
    }

    /// Whether the form offers a client certificate. Servers may ask for one in addition to a
    /// password.
    pub(super) fn offers_certificate(self) -> bool {
        self.has_tls() && self.authentication.get() != Authentication::None
    }

    /// Whether the server would reuse the saved password and key for the current input, so that the
    /// user may leave those fields empty. Reactive.
    pub(super) fn keeps_secrets(self) -> bool {
        let saved = self.saved.read_value();
        saved
            .as_ref()
            .is_some_and(|saved| self.request().settings.may_reuse_secrets_of(saved))
    }

    /// Returns the default name of the cluster, which is the first host of its address.
    pub(super) fn default_name(self) -> String {
        let address = self.address.read();
        let servers = address
            .split_once("://")
            .map_or(address.trim(), |(_, rest)| rest);

        let is_allowed = |c: &char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
        let host: String = servers.chars().take_while(is_allowed).take(64).collect();
        if host.is_empty() {
            "zookeeper".to_owned()
        } else {
            host
        }
    }

    /// Builds the request from the fields. Fields that the form currently hides are left out.
    /// Reactive.
    pub(super) fn request(self) -> ClusterForm {
        let trimmed = |field: RwSignal<String>| field.read().trim().to_owned();
        let filled = |text: String| (!text.is_empty()).then_some(text);

        let login = match self.authentication.get() {
            Authentication::Password(scheme) => Some(Login {
                scheme,
                user: trimmed(self.user),
            }),
            Authentication::None | Authentication::Certificate => None,
        };
        let certificate = match self.authentication.get() {
            Authentication::None => None,
            Authentication::Password(_) => filled(self.certificate.get()),
            Authentication::Certificate => Some(self.certificate.get()),
        };

        let settings = ClusterSettings {
            name: filled(trimmed(self.name)).unwrap_or_else(|| self.default_name()),
            address: trimmed(self.address),
            chroot: trimmed(self.chroot),
            environment: self.environment(),
            read_only: self.read_only.get(),
            leave_out: self.patterns(),
            login,
            tls: self.has_tls().then(|| Tls {
                ca: self.ca.get(),
                certificate,
            }),
            allow_unencrypted_password: self.allows_unencrypted.get()
                && self.has_password()
                && !self.has_tls(),
        };

        ClusterForm {
            settings,
            password: if self.has_password() {
                filled(self.password.get())
            } else {
                None
            },
            key: if self.offers_certificate() {
                filled(self.key.get())
            } else {
                None
            },
        }
    }

    fn patterns(self) -> Vec<String> {
        let text = self.leave_out.read();
        let lines = text.lines().map(str::trim);
        lines
            .filter(|line| !line.is_empty())
            .map(str::to_owned)
            .collect()
    }

    /// Returns the chosen environment. The API allows labels that the form does not offer, and such
    /// a label is kept until the user chooses another environment.
    fn environment(self) -> Environment {
        let colour = self.colour.get();
        if let Some(saved) = &*self.saved.read_value()
            && choice_for(&saved.environment) == colour
        {
            return saved.environment.clone();
        }

        let chosen = ENVIRONMENTS
            .iter()
            .find(|(own, label, _)| *own == colour && !label.is_empty());
        Environment {
            label: chosen.map(|(_, label, _)| (*label).to_owned()),
            colour,
            production: colour == Colour::Violet,
        }
    }
}
