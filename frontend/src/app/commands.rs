//! The pages and commands that the search of the top bar offers. An action only opens its review
//! dialog.

use leptos::prelude::*;
use zooscope_protocol::action::DeadLetter;
use zooscope_protocol::finding::FixKind;
use zooscope_protocol::history::problem::ProblemRow;
use zooscope_protocol::stream::view::LockList;
use zooscope_protocol::{Action, ActionKind, Lock, Member, Permission, Target, ZnodePath};

use super::FrameDialogs;
use super::time_bar::typed_moment;
use crate::app::cluster_switch::route_in;
use crate::components::copy_page_link;
use crate::format::Level;
use crate::pages::tree::TreeDialog;
use crate::panels::problem::parts::{copy_report, incident_key, scope_page};
use crate::panels::problem::subject::sole_subject;
use crate::router::{Audience, Page, Place, Router};
use crate::state::{
    Clock, ClusterState, OpenProblems, Reviews, Rewind, Stream, Theme, Toasts, TransferDraft,
    ViewHandle, expected_member, shows_files, use_view, views,
};
use crate::text;

const MAX_LOCKS: u32 = 6;
const MAX_PROBLEMS: usize = 6;
/// The shortest word that matches a command. Shorter words would list commands in almost every
/// search.
const MIN_WORD_LENGTH: usize = 2;

/// A topic that users search for, but that the name of its page does not mention.
struct Topic {
    words: &'static str,
    label: &'static str,
    page: Page,
}

#[rustfmt::skip]
static TOPICS: [Topic; 5] = [
    Topic { words: "watches events", label: "Tree: see watch events", page: Page::Tree(None) },
    Topic { words: "requeue", label: "Queues: requeue an item", page: Page::Queues },
    Topic { words: "depth", label: "Queues: see their depth", page: Page::Queues },
    Topic { words: "force-release", label: "Locks: release a lock by force", page: Page::Locks },
    Topic { words: "alerts", label: "Settings: see where alerts go", page: Page::Settings },
];

#[derive(Clone, PartialEq)]
pub(super) enum Command {
    Open(Page),
    /// Opens the Search page with this query.
    Search(String),
    /// Rewinds the page to a typed time, which may count back from the moment of the command.
    Rewind(String),
    GoLive,
    /// Copies the report of the problem with this key.
    CopyReport(String),
    CopyLink,
    SwitchCluster(String),
    SetTheme(Theme),
    Help,
    Invite,
    OpenDialog(TreeDialog),
    Import(ZnodePath),
    Release {
        lock: ZnodePath,
        holder: Box<Member>,
    },
    DeadLetter {
        queue: ZnodePath,
        item: Target,
    },
}

/// A command together with the label under which the search lists it.
#[derive(Clone, PartialEq)]
pub(super) struct Offer {
    pub(super) label: String,
    pub(super) command: Command,
}

impl Offer {
    pub(super) fn new(label: impl Into<String>, command: Command) -> Self {
        Self {
            label: label.into(),
            command,
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Commands {
    router: Router,
    stream: Stream,
    cluster: ClusterState,
    problems: OpenProblems,
    reviews: Reviews,
    rewind: Rewind,
    theme: RwSignal<Theme>,
    toasts: Toasts,
    audience: Memo<Audience>,
    frame_dialogs: FrameDialogs,
    /// The query as it was at the last pause in typing. `locks` is requested for this query.
    settled_query: Memo<String>,
    /// The locks that match the argument of `release`.
    locks: ViewHandle<LockList>,
    pub(super) dialog: RwSignal<Option<TreeDialog>>,
}

impl Commands {
    pub(super) fn follow(settled_query: Memo<String>) -> Self {
        let locks = use_view(move || {
            Some(views::Locks {
                query: argument(&settled_query.read(), "release")?.to_owned(),
                sort: Default::default(),
                limit: MAX_LOCKS,
            })
        });

        Self {
            router: expect_context(),
            stream: expect_context(),
            cluster: expect_context(),
            problems: expect_context(),
            reviews: expect_context(),
            rewind: expect_context(),
            theme: expect_context(),
            toasts: expect_context(),
            audience: expect_context(),
            frame_dialogs: expect_context(),
            settled_query,
            locks,
            dialog: RwSignal::new(None),
        }
    }

    /// Returns a search result for each entry of the sidebar, and one for Help. Reactive.
    pub(super) fn places(self) -> Vec<Offer> {
        let audience = self.audience.get();
        let place_offer = |place: Place| {
            let first = *audience.pages(place).first()?;
            Some(Offer::new(place.name(), Command::Open(first.page.clone())))
        };

        let places = Place::ALL.into_iter().filter_map(place_offer);
        places.chain([Offer::new("Help", Command::Help)]).collect()
    }

    /// Returns an entry for each of the worst open problems, the worst first. Reactive.
    pub(super) fn open_problems(self) -> Vec<Offer> {
        let offer = |problem: &ProblemRow| {
            let page = Page::Problem(problem.key.to_string());
            Offer::new(problem.title.clone(), Command::Open(page))
        };

        let offers = self
            .problems
            .current(|list| list.items.iter().take(MAX_PROBLEMS).map(offer).collect());
        offers.unwrap_or_default()
    }

    /// Returns the pages and commands that match the query and that the user may run. Reactive.
    pub(super) fn offers(self, query: &str) -> Vec<Offer> {
        let mut offers = self.places();

        let audience = self.audience.get();
        let tabs = Place::ALL
            .into_iter()
            .flat_map(|place| audience.pages(place))
            .filter(|tab| tab.name != tab.page.place().name());
        offers.extend(tabs.map(|tab| Offer::new(tab.name, Command::Open(tab.page.clone()))));

        let clusters = self.stream.cluster_names().unwrap_or_default();
        for name in clusters {
            if name != self.router.cluster() {
                let label = format!("Switch to cluster {name}");
                offers.push(Offer::new(label, Command::SwitchCluster(name)));
            }
        }

        offers.push(Offer::new("Keyboard shortcuts", Command::Help));
        offers.push(Offer::new("Invite a viewer…", Command::Invite));
        offers.push(Offer::new("Copy link to this page", Command::CopyLink));
        for theme in [Theme::Dark, Theme::Light, Theme::System] {
            offers.push(Offer::new(
                format!("Use the {} theme", theme.name()),
                Command::SetTheme(theme),
            ));
        }
        if self.router.is_rewound() && !shows_files() {
            offers.push(Offer::new("Go live", Command::GoLive));
        }
        if let Some(key) = self.shown_problem() {
            offers.push(Offer::new("Copy report", Command::CopyReport(key)));
        }
        offers.retain(|offer| matches(&offer.label, query));

        offers.extend(rewind_offer(query, self.stream.clock));
        offers.extend(self.tree_offers(query));
        offers.extend(self.release_offers(query));
        offers.extend(self.problem_offers(query));
        offers.extend(topic_offers(audience, query));
        offers
    }

    /// The key of the problem that the page shows. Reactive.
    fn shown_problem(self) -> Option<String> {
        let page = self.router.route()?.page;
        let is_shown = |problem: &ProblemRow| {
            sole_subject(problem).is_some_and(|subject| scope_page(subject).0 == page)
        };

        page.problem_key()
            .or_else(|| Some(incident_key(&self.problems.find(is_shown)?).0))
    }

    pub(super) fn run(self, command: Command) {
        match command {
            Command::Open(page) => self.router.open_page(page),
            Command::Search(query) => {
                let route = untrack(|| self.router.link(Page::Search));
                self.router.navigate(route.with("q", &query));
            }
            Command::Rewind(typed) => match untrack(|| typed_moment(&typed, self.stream.clock)) {
                Ok(at) => self.rewind.open(at),
                Err(reason) => self.toasts.show_message(Level::Warn, reason),
            },
            Command::GoLive => _ = self.rewind.leave(),
            Command::CopyReport(key) => copy_report(self.router, self.toasts, key),
            Command::CopyLink => copy_page_link(self.toasts),
            Command::SwitchCluster(name) => {
                self.router
                    .navigate(untrack(|| route_in(self.router, &name)));
            }
            Command::SetTheme(theme) => self.theme.set(theme),
            Command::Help => self.frame_dialogs.help.set(true),
            Command::Invite => self.frame_dialogs.invite.set(true),
            Command::OpenDialog(dialog) => self.dialog.set(Some(dialog)),
            Command::Import(directory) => {
                let draft = TransferDraft::new(ActionKind::Import, None, directory.to_string());
                self.reviews.transfer.set(Some(draft));
            }
            Command::Release { lock, holder } => {
                let seen = expected_member(&holder);
                self.reviews
                    .start(lock, Action::Release(seen.target()), Some(seen));
            }
            Command::DeadLetter { queue, item } => {
                let action = Action::DeadLetter(DeadLetter {
                    target: item,
                    to: None,
                });
                self.reviews.start(queue, action, None);
            }
        }
    }

    fn is_allowed(self, path: &ZnodePath, permission: Permission) -> bool {
        self.cluster
            .action_disabled_reason(path.as_str(), permission)
            .is_none()
    }

    /// Returns the commands for a query such as `create /a`, `import /a` or `export /a`. Each opens
    /// a dialog.
    fn tree_offers(self, query: &str) -> Vec<Offer> {
        let path = |verb| self.tree_path(argument(query, verb)?);
        // Creating and importing both add children to the path, so they need the permission to
        // create there.
        let directory = |verb| path(verb).filter(|path| self.is_allowed(path, Permission::Create));

        let create = directory("create").or_else(|| directory("new"));
        let create = create.map(|path| {
            let dialog = TreeDialog::Create(path.to_string());
            Offer::new(
                format!("Create a znode in {path}…"),
                Command::OpenDialog(dialog),
            )
        });
        let import = directory("import")
            .map(|path| Offer::new(format!("Import into {path}…"), Command::Import(path)));
        let export = path("export").map(|path| {
            let label = format!("Export {path}…");
            Offer::new(label, Command::OpenDialog(TreeDialog::Export(path)))
        });

        [create, import, export].into_iter().flatten().collect()
    }

    /// Returns the path that a command applies to: its argument, or else the znode that is open, or
    /// else the root.
    fn tree_path(self, argument: &str) -> Option<ZnodePath> {
        match self.router.route()?.page {
            _ if !argument.is_empty() => ZnodePath::parse_typed(argument).ok(),
            Page::Tree(Some(path)) | Page::Lock(path) | Page::Queue(path) => {
                ZnodePath::parse(&path).ok()
            }
            _ => Some(ZnodePath::root()),
        }
    }

    /// For a query such as `release billing`, returns a command for each matching lock that has
    /// exactly one holder and that the user may release.
    fn release_offers(self, query: &str) -> Vec<Offer> {
        if argument(query, "release").is_none() || *self.settled_query.read() != query.trim() {
            return Vec::new();
        }

        let offer = |lock: &Lock| {
            if lock.held_by != 1 {
                return None;
            }

            let holder = lock.holders.first()?;
            if lock.protection.is_some() || !self.is_allowed(&lock.path, Permission::Release) {
                return None;
            }

            let command = Command::Release {
                lock: lock.path.clone(),
                holder: Box::new(holder.clone()),
            };
            Some(Offer::new(format!("Release {}…", lock.path), command))
        };

        // Only current rows are used, because the rows of an earlier query would offer the wrong
        // lock.
        let offers = self
            .locks
            .read_current(|list: &LockList| list.rows.iter().filter_map(offer).collect());
        offers.unwrap_or_default()
    }

    fn problem_offers(self, query: &str) -> Vec<Offer> {
        let offers = self.problems.current(|list| {
            let offers = list.items.iter().flat_map(|problem| {
                [
                    problem_offer(problem, query),
                    self.dead_letter_offer(problem, query),
                ]
            });
            offers.flatten().take(MAX_PROBLEMS).collect()
        });
        offers.unwrap_or_default()
    }

    fn dead_letter_offer(self, problem: &ProblemRow, query: &str) -> Option<Offer> {
        let fix = problem
            .fix
            .as_ref()
            .filter(|fix| fix.kind == FixKind::DeadLetter)?;
        let label = format!(
            "Move the poison item of {} to the dead-letter queue…",
            fix.path
        );
        if !matches(&label, query) || !self.is_allowed(&fix.path, Permission::DeadLetter) {
            return None;
        }

        let command = Command::DeadLetter {
            queue: fix.path.clone(),
            item: fix.target.clone()?,
        };
        Some(Offer::new(label, command))
    }
}

fn problem_offer(problem: &ProblemRow, query: &str) -> Option<Offer> {
    let muted = problem.muted_until.map_or("", |_| " (muted)");
    let label = format!(
        "{}{muted}: {}",
        problem.title,
        text::plain(&problem.sentence)
    );
    matches(&problem.title, query)
        .then(|| Offer::new(label, Command::Open(Page::Problem(problem.key.to_string()))))
}

fn topic_offers(audience: Audience, query: &str) -> Vec<Offer> {
    let is_available = |page: &Page| {
        audience
            .pages(page.place())
            .iter()
            .any(|tab| tab.page == *page)
    };

    TOPICS
        .iter()
        .filter(|topic| matches(topic.words, query) && is_available(&topic.page))
        .map(|topic| Offer::new(topic.label, Command::Open(topic.page.clone())))
        .collect()
}

fn rewind_offer(query: &str, clock: Clock) -> Option<Offer> {
    let (label, typed) = match argument(query, "rewind")? {
        "" => ("Rewind".to_owned(), "now"),
        typed => (format!("Rewind {typed}"), typed),
    };

    // After the whole verb, an invalid time is offered too, so that the user learns what is wrong.
    let is_meant = query.trim().to_lowercase().starts_with("rewind")
        || untrack(|| typed_moment(typed, clock)).is_ok();
    is_meant.then(|| Offer::new(label, Command::Rewind(typed.to_owned())))
}

/// Returns the rest of the query if its first word is `verb` or a prefix of `verb`.
fn argument<'a>(query: &'a str, verb: &str) -> Option<&'a str> {
    let query = query.trim();
    let (word, rest) = query.split_once(' ').unwrap_or((query, ""));
    (word.len() >= MIN_WORD_LENGTH && verb.starts_with(&word.to_lowercase())).then(|| rest.trim())
}

/// Whether each word of the query is a prefix of a word in the label. A query that is a path
/// matches no label, because it is a search for a znode.
fn matches(label: &str, query: &str) -> bool {
    let label = label.to_lowercase();
    let query = query.trim().to_lowercase();
    let begins_word = |typed: &str| label.split(' ').any(|word| word.starts_with(typed));

    query.len() >= MIN_WORD_LENGTH
        && !query.starts_with('/')
        && query.split_whitespace().all(begins_word)
}
