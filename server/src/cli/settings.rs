//! `zooscope settings`.

use clap::{Args, ValueEnum};
use serde_json::json;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::api::command::{RemoveRecipe, ReplaceRecipe, SaveRecipe};
use zooscope_protocol::api::request::{PathSettingRequest, SettingsRequest};
use zooscope_protocol::api::settings::{Clause, ListedSetting, PathSetting};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::fact::limit::Limit;
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{Declaration, Refusal, ZnodePath};

use super::client::{Client, ConnectionFlags, hide_direct_flags};
use super::table::table;
use super::terminal::visible_json;
use super::{Failure, one_line, print};

#[derive(Debug, Args)]
#[command(mut_args(hide_direct_flags))]
pub(crate) struct SettingsFlags {
    /// What to do. `set` changes only the given fields; an empty value removes one.
    #[arg(default_value = "list")]
    action: Action,
    /// A path, or a pattern such as '/locks/order-*'.
    #[arg(value_parser = ZnodePath::parse_typed, required_if_eq_any([("action", "set"), ("action", "remove")]))]
    path: Option<ZnodePath>,
    #[command(flatten)]
    fields: Fields,
    /// Print the settings as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Action {
    List,
    Set,
    Remove,
}

#[derive(Debug, Default, PartialEq, Eq, Args)]
struct Fields {
    /// What it is: lock, election, queue or none.
    #[arg(long)]
    kind: Option<String>,
    /// How long a hold may take, such as 20m.
    #[arg(long, value_name = "TIME")]
    hold: Option<String>,
    /// The share of a lock's attempts that may time out, such as 30%.
    #[arg(long, value_name = "PERCENT")]
    give_ups: Option<String>,
    /// How long a consumer may have an item.
    #[arg(long, value_name = "TIME")]
    claim: Option<String>,
    /// How long no item may leave although one is due.
    #[arg(long, value_name = "TIME")]
    pause: Option<String>,
    /// Warn above this number of items.
    #[arg(long, value_name = "ITEMS")]
    depth: Option<String>,
    /// Warn if an item waits longer for a consumer.
    #[arg(long, value_name = "TIME")]
    wait: Option<String>,
    /// One or two JSON fields by which a queue's items are grouped, such as type,tenant. Their
    /// largest values are stored.
    #[arg(long = "fields", value_name = "FIELDS")]
    item_fields: Option<String>,
    /// A regular expression for the names of its znodes.
    #[arg(long, value_name = "REGEX")]
    members: Option<String>,
    /// One line, which plans, problems and alerts show.
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
}

impl Fields {
    /// Applies the given flags to a setting. An empty value removes its field. A limit that was not
    /// given stays, unless it does not apply to the kind of the setting.
    fn apply(&self, mut setting: Declaration) -> Result<Declaration, Failure> {
        let filled = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
        let invalid =
            |flag: &str, reason: &str| Failure::usage(format!("--{flag}: {reason} (bad_recipe)"));

        if let Some(text) = &self.kind {
            let kind = serde_json::from_value::<Option<DeclaredKind>>(json!(filled(text)));
            setting.kind =
                kind.map_err(|_| invalid("kind", "write lock, election, queue or none"))?;
        }

        for (limit, flag, text) in [
            (Limit::Hold, "hold", &self.hold),
            (Limit::GiveUps, "give-ups", &self.give_ups),
            (Limit::Claim, "claim", &self.claim),
            (Limit::Pause, "pause", &self.pause),
            (Limit::Depth, "depth", &self.depth),
            (Limit::Wait, "wait", &self.wait),
        ] {
            if let Some(text) = text {
                let value = filled(text).map(|text| limit.parse(&text)).transpose();
                setting.set_limit(limit, value.map_err(|reason| invalid(flag, reason))?);
            } else if setting.kind.is_some_and(|kind| !kind.has(limit)) {
                setting.set_limit(limit, None);
            }
        }

        if let Some(text) = &self.item_fields {
            setting.fields = Declaration::split_fields(text);
        } else if setting.kind.is_some_and(|kind| !kind.is_queue()) {
            setting.fields.clear();
        }

        setting.members = self.members.as_ref().map_or(setting.members, filled);
        setting.note = self.note.as_ref().map_or(setting.note, filled);
        Ok(setting)
    }
}

pub(super) async fn run(flags: &SettingsFlags) -> Result<(), Failure> {
    match (flags.action, flags.fields == Fields::default()) {
        (Action::Set, true) => {
            return Err(Failure::usage("say what to set, for example --hold 20m"));
        }
        (Action::List | Action::Remove, false) => {
            return Err(Failure::usage("only `settings set` changes fields"));
        }
        _ => {}
    }

    let client = Client::connect(&flags.connection, true).await?;
    // The settings from the configuration file that apply to the path. They win over the saved one,
    // so they are listed too.
    let mut overriding = Vec::new();
    if let Some(path) = &flags.path {
        let current = client
            .read(&PathSettingRequest { path: path.clone() })
            .await?;
        overriding.clone_from(&current.configured);

        if flags.action != Action::List {
            change(&client, flags, path, current).await?;
        }
    }

    let mut settings = client.read(&SettingsRequest {}).await?.paths;
    if let Some(path) = &flags.path {
        settings.retain(|listed| {
            listed.setting.path == path.as_str() || overriding.contains(&listed.setting)
        });
    }

    let output = match &flags.path {
        _ if flags.json => visible_json(&json!(settings).to_string()) + "\n",
        None if settings.is_empty() => {
            "No path has a setting. All limits are learned.\n".to_owned()
        }
        Some(path) if settings.is_empty() => {
            one_line(&format!("{path} has no setting of its own.")) + "\n"
        }
        _ => table(
            ["PATH", "SETTING", "MATCHES", "SET BY"],
            settings.iter().map(row),
        ),
    };
    print(output).map(drop)
}

/// Creates, replaces or removes the setting of a path. The API calls a setting a recipe.
async fn change(
    client: &Client,
    flags: &SettingsFlags,
    path: &ZnodePath,
    current: PathSetting,
) -> Result<(), Failure> {
    let name = current.saved.as_ref().map(|saved| saved.name.clone());
    let earlier = current.saved.unwrap_or_else(|| Declaration {
        cluster: Some(client.cluster.clone()),
        ..Declaration::new(String::new(), path.to_string())
    });
    let setting = flags.fields.apply(earlier.clone())?;
    if !current.may_declare {
        check_no_removal(&earlier, &setting)?;
    }

    let is_removed = flags.action == Action::Remove || setting.is_empty();
    let if_version = Some(current.version);
    match (name, is_removed) {
        (Some(name), true) => {
            client
                .write(&RemoveRecipe { name, if_version }, &())
                .await?
        }
        (Some(name), false) => {
            client
                .write(&ReplaceRecipe { name, if_version }, &setting)
                .await?
        }
        (None, false) => client.write(&SaveRecipe { if_version }, &setting).await?,
        (None, true) => {
            let message =
                format!("`{path}` has no setting that you can remove in the console (no_recipe)");
            return Err(Failure::runtime(one_line(&message)));
        }
    };
    Ok(())
}

/// Refuses to remove a value that only an administrator can change. The console would take it as
/// left out of the request, and keep it.
fn check_no_removal(earlier: &Declaration, wanted: &Declaration) -> Result<(), Failure> {
    let has = |it: &Declaration| {
        [
            ("kind", it.kind.is_some()),
            ("members", it.members.is_some()),
            ("fields", !it.fields.is_empty()),
        ]
    };

    for ((key, had), (_, keeps)) in has(earlier).into_iter().zip(has(wanted)) {
        if had && !keeps {
            let key = Verbatim::new(key);
            let refusal = Refusal::from(RequestRefusal::FieldNeedsAdministrator { key });
            return Err(Failure::runtime(format!("{refusal} (forbidden)")));
        }
    }
    Ok(())
}

fn row(
    listed @ ListedSetting {
        setting,
        is_configured,
        author,
        now,
    }: &ListedSetting,
) -> [String; 4] {
    let clauses = setting.clauses().into_iter();
    let mut parts: Vec<String> = clauses
        .map(
            |Clause {
                 before,
                 value,
                 after,
             }| format!("{before}{value}{after}."),
        )
        .collect();
    parts.extend(listed.contradiction().map(|text| format!("{text}.")));
    parts.extend(setting.note.iter().map(|note| format!("Note: {note}")));

    let origin = match author {
        _ if *is_configured => "the file, which wins",
        Some(author) => &author.user,
        None => "-",
    };
    [
        &setting.path,
        &parts.join(" "),
        &now.matches.to_string(),
        origin,
    ]
    .map(one_line)
}
