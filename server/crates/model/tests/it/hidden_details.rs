//! What the console says about details that the servers withhold.

use zooscope_model::views::Query as _;
use zooscope_model::{Input, Revision, SessionReport, views};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::cluster::notice::WHITELIST;
use zooscope_protocol::history::problem::{Caveats, CaveatsQuery};
use zooscope_protocol::tree::session::{AdminProblem, SourceProblem};
use zooscope_protocol::{ClientInfo, ClusterStatus, SessionSource, SourceKind, Timestamp};

use crate::support::{at, client_report, incomplete, info, watches, with_report};
use crate::test_tree::TestTree;

#[test]
fn holder_without_an_address_names_the_whitelist() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2]);

    let line = |address: Option<&str>, problem: SourceProblem| {
        let client = ClientInfo {
            client: address.map(str::to_owned),
            ..ClientInfo::default()
        };
        let mut report = client_report(zk.now(), 1, client);
        report.sources.push(SessionSource {
            server: "zk1:2181".to_owned(),
            by: SourceKind::Nothing,
            problems: vec![problem.into()],
        });

        let (holders, _) = views::remedies(&with_report(&zk.revision(), report), &at("/l"));
        let mut remedies = holders.into_iter().flat_map(|holder| holder.remedies);
        remedies.find_map(|remedy| remedy.whitelist)
    };
    let refused = || SourceProblem::WordsNotAllowed {
        failures: Vec::new(),
        admin: AdminProblem::TurnedOff,
    };

    assert_eq!(line(None, refused()).as_deref(), Some(WHITELIST));
    assert_eq!(line(Some("10.0.0.7:4000"), refused()), None);
    assert_eq!(line(None, SourceProblem::NotAnsweredYet), None);
}

fn caveats(revision: &Revision, seconds_later: i64, needs_whitelist: bool) -> Caveats {
    let now = Timestamp(revision.at.0 + seconds_later * 1_000);
    CaveatsQuery {
        now,
        needs_whitelist,
    }
    .answer(revision, &Unrestricted)
}

#[test]
fn console_has_just_started_for_five_minutes() {
    let revision = TestTree::default().revision();
    assert!(caveats(&revision, 299, false).just_started);
    assert_eq!(caveats(&revision, 300, false).sentence(), None);
}

#[test]
fn watches_are_hidden_until_the_servers_list_them() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2]);
    let unasked = zk.revision();
    assert!(caveats(&unasked, 0, true).watches_unknown);
    assert!(!caveats(&unasked, 0, false).watches_unknown);

    let report = watches(&unasked, "/l", 1, &[]);
    let refused = with_report(&unasked, incomplete(report.clone()));
    let discarded = refused.apply(Input::Sessions(SessionReport::default().into()), refused.at);
    assert!(caveats(&discarded, 0, false).watches_unknown);
    assert!(!caveats(&with_report(&discarded, report), 0, true).watches_unknown);

    let restarted = discarded.next(zk.tree, info(ClusterStatus::Stale), discarded.at);
    assert!(!caveats(&restarted, 0, false).watches_unknown);
}
