//! The ACL of a znode, and the form that replaces it.

use leptos::prelude::*;
use zooscope_protocol::action::job::{JobAction, JobRequest, SelectedTree, Selection};
use zooscope_protocol::action::{ExpectedZnode, SetAcl};
use zooscope_protocol::stream::view::ChildList;
use zooscope_protocol::{AclEntry, Action, ChildRange, Node, ZnodePath};

use crate::browser::{find_element, set_focus};
use crate::components::{
    EDIT_ACL, ReviewForm, action_button, dynamic, footnote, keyed_rows, prose, review_form,
    section, select_field, unreadable_note, when,
};
use crate::pages::tree::node::FetchedNode;
use crate::panels::access_list::access_list;
use crate::router::Router;
use crate::state::{Load, Review, expected_node, use_view, views};
use crate::text;

const READ: u32 = 1;
const WRITE: u32 = 2;
const CREATE: u32 = 4;
const DELETE: u32 = 8;
const ADMIN: u32 = 16;
const PERMISSIONS: [(u32, &str); 5] = [
    (READ, "Read"),
    (WRITE, "Write"),
    (CREATE, "Create"),
    (DELETE, "Delete"),
    (ADMIN, "Administer"),
];

/// The kind of client that an entry grants permissions to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Grantee {
    Anyone,
    UserWithPassword,
    Address,
    SaslUser,
    OtherScheme,
}

/// The options of the grantee field, each with its value, its key in the `select` element and its
/// label.
const GRANTEES: [(Grantee, &str, &str); 5] = [
    (Grantee::Anyone, "world", "Anyone"),
    (Grantee::UserWithPassword, "password", "User with password"),
    (Grantee::Address, "ip", "Address"),
    (Grantee::SaslUser, "sasl", "SASL user"),
    (Grantee::OtherScheme, "", "Other scheme"),
];

pub(super) fn acl_section(fetched: FetchedNode) -> impl IntoView {
    let entries = move || {
        fetched.with(|load| match load {
            Load::Pending => ().into_any(),
            Load::Failed(error) => {
                let class = if error.code().is_some() {
                    "quiet footnote"
                } else {
                    "warn footnote"
                };
                view! { <p class=class>{prose(&error.message())}</p> }.into_any()
            }
            Load::Ready(Node {
                acl: None,
                readable: false,
                path,
                ..
            }) => unreadable_note(path),
            Load::Ready(Node { acl: None, .. }) => footnote("Unknown."),
            Load::Ready(Node { acl: Some(acl), .. }) => access_list(acl).into_any(),
        })
    };

    let opened = RwSignal::new(None::<OpenedAcl>);
    let current = move || fetched.value(OpenedAcl::of).flatten();
    let path = move || Some(current()?.znode.path);
    let unknown = move || current().is_none().then(|| text::ACL_UNKNOWN.to_owned());
    // The first `path` is where the permission is checked, and the second is the target of the
    // action.
    let edit = action_button(EDIT_ACL, path, path, unknown, move |_| {
        opened.set(untrack(current));
    });

    let close = Callback::new(move |()| opened.set(None));
    let form = move || opened.get().map(|acl| untrack(|| acl_form(acl, close)));
    section("Access", edit, view! { {dynamic(entries)} {dynamic(form)} })
}

/// The ACL as it was when the user opened the form.
#[derive(Clone)]
struct OpenedAcl {
    znode: ExpectedZnode,
    version: i32,
    entries: Vec<AclEntry>,
}

impl OpenedAcl {
    fn of(node: &Node) -> Option<Self> {
        Some(Self {
            znode: expected_node(node),
            version: node.stat.aversion,
            entries: node.acl.clone()?,
        })
    }

    fn review(&self, cluster: String, acl: Vec<AclEntry>, includes_tree: bool) -> Review {
        let path = self.znode.path.clone();
        let target = self.znode.target();
        let acl_version = self.version;

        if includes_tree {
            let request = JobRequest::new(
                JobAction::SetAcl { acl_version, acl },
                Selection::Tree(SelectedTree { tree: target }),
            );
            return Review::new_job(cluster, path, request);
        }

        let action = Action::SetAcl(SetAcl {
            target,
            acl_version,
            acl,
        });
        Review::new_action(cluster, path, action, Some(self.znode.clone()))
    }
}

#[derive(Clone, Copy)]
struct EntryFields {
    key: u32,
    grantee: RwSignal<Grantee>,
    name: RwSignal<String>,
    password: RwSignal<String>,
    permissions: RwSignal<u32>,
    /// The ID of an existing user, with the hash of the password.
    digest: StoredValue<String>,
}

impl EntryFields {
    fn new(key: u32, entry: &AclEntry) -> Self {
        let AclEntry {
            scheme,
            id,
            permissions,
        } = entry;
        let user = || id.split(':').next().unwrap_or_default().to_owned();

        let digest = if scheme == "digest" {
            id.clone()
        } else {
            String::new()
        };
        let (grantee, name) = match scheme.as_str() {
            "world" => (Grantee::Anyone, String::new()),
            "digest" => (Grantee::UserWithPassword, user()),
            "ip" => (Grantee::Address, id.clone()),
            "sasl" => (Grantee::SaslUser, id.clone()),
            other => (Grantee::OtherScheme, format!("{other}:{id}")),
        };

        Self {
            key,
            grantee: RwSignal::new(grantee),
            name: RwSignal::new(name),
            password: RwSignal::default(),
            permissions: RwSignal::new(*permissions),
            digest: StoredValue::new(digest),
        }
    }

    /// Returns the existing digest if it is still valid for `name`. The hash covers the user name
    /// too, so a new name needs a new digest.
    fn digest_of(self, name: &str) -> Option<String> {
        let digest = self.digest.get_value();
        let is_same = digest.split_once(':').is_some_and(|(user, _)| user == name);
        is_same.then_some(digest)
    }

    /// Builds the ACL entry from the fields, or fails if a field is empty. Reactive.
    fn entry(self) -> Result<AclEntry, &'static str> {
        let name = self.name.get().trim().to_owned();
        let password = self.password.get();

        let (scheme, id) = match self.grantee.get() {
            Grantee::Anyone => ("world", "anyone".to_owned()),
            _ if name.is_empty() => return Err("Enter a name."),
            Grantee::UserWithPassword if password.is_empty() => {
                ("digest", self.digest_of(&name).ok_or("Enter a password.")?)
            }
            // `password` is not a scheme of ZooKeeper. The console turns such an entry into a
            // `digest` entry.
            Grantee::UserWithPassword => ("password", format!("{name}:{password}")),
            Grantee::Address => ("ip", name),
            Grantee::SaslUser => ("sasl", name),
            Grantee::OtherScheme => {
                let (scheme, id) = name.split_once(':').ok_or("Enter a scheme and an ID.")?;
                (scheme, id.to_owned())
            }
        };

        Ok(AclEntry {
            scheme: scheme.to_owned(),
            id,
            permissions: self.permissions.get(),
        })
    }
}

fn acl_form(opened: OpenedAcl, close: Callback<()>) -> AnyView {
    let cluster = expect_context::<Router>().cluster();
    let blank = opened.review(cluster.clone(), Vec::new(), false);

    let fields = (0..)
        .zip(&opened.entries)
        .map(|(key, entry)| EntryFields::new(key, entry));
    let rows = RwSignal::new(fields.collect::<Vec<_>>());
    let includes_tree = RwSignal::new(false);
    let scope = scope_choice(opened.znode.path.clone(), includes_tree);

    let review = Memo::new(move |_| {
        let acl = checked_acl(&rows.read()).map_err(str::to_owned)?;
        if acl == opened.entries && !includes_tree.get() {
            return Err("Change an entry.".to_owned());
        }
        Ok(opened.review(cluster.clone(), acl, includes_tree.get()))
    });

    let form = ReviewForm {
        title: "Edit access to",
        subject: Signal::stored(blank.subject()),
        blank,
        review,
        close,
    };
    review_form(form, move |_| (entry_list(rows), scope).into_any())
}

/// Builds the ACL from the rows. It fails if a field is empty, or if nobody could change the ACL
/// afterwards. Reactive.
fn checked_acl(rows: &[EntryFields]) -> Result<Vec<AclEntry>, &'static str> {
    let acl = rows
        .iter()
        .map(|row| row.entry())
        .collect::<Result<Vec<_>, _>>()?;
    let has_admin = acl.iter().any(|entry| entry.permissions & ADMIN != 0);

    has_admin.then_some(acl).ok_or(text::ACL_WITHOUT_ADMIN)
}

fn entry_list(rows: RwSignal<Vec<EntryFields>>) -> impl IntoView {
    let add = move |_| {
        let entry = AclEntry {
            scheme: "digest".to_owned(),
            id: String::new(),
            permissions: READ,
        };

        rows.update(|rows| {
            let key = rows.last().map_or(0, |row| row.key + 1);
            rows.push(EntryFields::new(key, &entry));
        });
        focus_last_entry();
    };

    let keys = move || rows.read().iter().map(|row| row.key).collect::<Vec<_>>();
    let row = move |key: u32, _| {
        let fields = *rows.read_untracked().iter().find(|row| row.key == key)?;

        let remove = move || {
            rows.update(|rows| rows.retain(|row| row.key != key));
            focus_last_entry();
        };
        Some(entry_row(fields, remove))
    };

    view! {
        <div class="acl-entries">{keyed_rows(keys, row)}</div>
        <div>
            <button type="button" class="button small" data-testid="acl-add" on:click=add>"Add entry"</button>
        </div>
    }
}

/// Renders the choice between the znode alone and its whole subtree. The choice is hidden if the
/// znode has no children, or if a part of its subtree is left out of the mirror, the console's copy
/// of the tree.
fn scope_choice(path: ZnodePath, includes_tree: RwSignal<bool>) -> impl IntoView {
    let view = use_view(move || views::Children(ChildRange::first(path.clone(), 1)));
    let below = view.select(|list: &ChildList| list.descendants);
    let is_partial = view.select(|list: &ChildList| list.is_partial);

    let option = move |value: bool, testid: &'static str, label: AnyView| {
        view! {
            <label class="acl-choice">
                <input
                    type="radio"
                    name="acl-scope"
                    data-testid=testid
                    prop:checked=move || includes_tree.get() == value
                    on:change=move |_| includes_tree.set(value)
                />
                {label}
            </label>
        }
    };

    let choices = move || {
        view! {
            <div class="acl-choices" role="radiogroup" aria-label="Replace the ACL of">
                {option(false, "acl-znode", "This znode".into_any())}
                {option(true, "acl-tree", dynamic(move || text::znode_and_below(below.get())).into_any())}
            </div>
        }
    };

    view! {
        {when(move || below.get() > 0 && !is_partial.get(), choices)}
        {when(move || is_partial.get(), || view! { <p class="soft">{text::ACL_SUBTREE_LEFT_OUT}</p> })}
    }
}

#[derive(Clone, Copy)]
struct TextInput {
    label: &'static str,
    /// The `type` attribute of the `input` element.
    kind: &'static str,
    hint: &'static str,
}

const USER: TextInput = TextInput {
    label: "User",
    kind: "text",
    hint: "",
};
const ADDRESS: TextInput = TextInput {
    label: "Address",
    kind: "text",
    hint: "10.0.0.0/8",
};
const SCHEME_AND_ID: TextInput = TextInput {
    label: "Scheme and ID",
    kind: "text",
    hint: "x509:CN=ana",
};

impl TextInput {
    fn view(self, field: RwSignal<String>) -> impl IntoView {
        let Self { label, kind, hint } = self;

        view! {
            <label class="form-field">
                <span>{label}</span>
                <input
                    type=kind
                    placeholder=hint
                    autocomplete="off"
                    spellcheck="false"
                    data-testid=format!("acl-{kind}")
                    bind:value=field
                />
            </label>
        }
    }
}

fn entry_row(fields: EntryFields, remove: impl Fn() + 'static) -> impl IntoView {
    let EntryFields {
        grantee,
        name,
        password,
        permissions,
        digest,
        ..
    } = fields;

    let password_input = TextInput {
        label: "Password",
        kind: "password",
        hint: if digest.with_value(String::is_empty) {
            ""
        } else {
            "Unchanged"
        },
    };

    let name_fields = move || match grantee.get() {
        Grantee::Anyone => ().into_any(),
        Grantee::UserWithPassword => {
            view! { {USER.view(name)} {password_input.view(password)} }.into_any()
        }
        Grantee::Address => ADDRESS.view(name).into_any(),
        Grantee::SaslUser => USER.view(name).into_any(),
        Grantee::OtherScheme => SCHEME_AND_ID.view(name).into_any(),
    };

    let checkbox = |(bit, label): (u32, &'static str)| {
        view! {
            <label class="acl-choice">
                <input
                    type="checkbox"
                    prop:checked=move || permissions.get() & bit != 0
                    on:change=move |_| permissions.update(|granted| *granted ^= bit)
                />
                {label}
            </label>
        }
    };

    view! {
        <div class="acl-entry" role="group" aria-label="Entry">
            {select_field("Who", &GRANTEES, grantee, "acl-who")}
            {dynamic(name_fields)}
            <div class="acl-choices">
                {PERMISSIONS.into_iter().map(checkbox).collect_view()}
                <button type="button" class="link" data-testid="acl-remove" on:click=move |_| remove()>"Remove"</button>
            </div>
        </div>
    }
}

/// Focuses the last entry. It is called after an entry was added or removed.
fn focus_last_entry() {
    request_animation_frame(|| set_focus(find_element(".acl-entry:last-of-type select")));
}
