//! What the console says about details that the servers withhold.

use zooscope_model::views;
use zooscope_protocol::notice::WHITELIST;
use zooscope_protocol::session::{AdminProblem, SourceProblem};
use zooscope_protocol::{ClientInfo, SessionSource, SourceKind};

use crate::support::{at, client_report, with_report};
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
