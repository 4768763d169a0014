use strum::IntoEnumIterator as _;

use super::assert_sentences;
use super::refusal::assert_refusals;
use crate::cluster::connection_test::ConnectCause;
use crate::fact::Verbatim;

fn text(text: &str) -> Verbatim {
    Verbatim::new(text)
}

#[test]
fn cluster_refusals() {
    use crate::action::refusal::ClusterRefusal::*;

    let examples = vec![
        EditingSwitchedOff,
        EditingEscapesRules,
        DemoSavesNothing,
        ClusterInConfiguration,
        ClusterNameTaken,
        OverlapsCluster {
            cluster: text("prod"),
        },
        HiddenByFlag,
        MayOverlapHidden {
            cluster: text("prod"),
        },
        ClusterRenamed,
        InvalidCluster {
            field: text("address"),
            error: text("the server is missing"),
        },
        LinkLocalServer {
            server: text("169.254.0.1:2181"),
        },
        PasswordNeedsConsent {
            server: text("zk1:2181"),
        },
        PasswordMissing,
        PrivateKeyMissing,
        TooManyClusters { max: 32 },
        TooManyConnectionTests,
        ClusterInUse {
            cluster: text("prod"),
        },
        ClustersChanged,
        SuggestionChanged,
        ClusterIsReadOnly,
    ];
    assert_refusals("cluster_refusals", examples);
}

#[test]
fn connection_checks() {
    use crate::cluster::connection_test::ConnectionCheck::*;

    let mut examples = vec![
        ServersAnswer {
            count: 3,
            total: 3,
            version: vec![3, 9, 3],
            round_trip_ms: 2,
            leader: Some(text("zk2:2181")),
        },
        ServersAnswer {
            count: 1,
            total: 1,
            version: Vec::new(),
            round_trip_ms: 40,
            leader: None,
        },
        Encrypted,
        PasswordUnencrypted,
        SaslAccepted { user: text("ann") },
        DigestConfirmed { user: text("ann") },
        DigestUnconfirmed,
        ChrootMissing {
            chroot: text("/app"),
        },
        ChrootUnreadable {
            chroot: text("/app"),
        },
        TreeRead {
            znodes: 900,
            locks: 14,
            queues: 1,
            applications: vec![text("Kafka"), text("HBase")],
        },
        TreePartlyRead { znodes: 80_000 },
        TreeTooLarge,
        PrivateZnodes,
        ClientsUnknown,
        KnownCluster {
            cluster: text("prod"),
        },
    ];
    examples.extend(ConnectCause::iter().map(|cause| ServersFail {
        servers: vec![text("zk1:2181")],
        cause,
        is_fatal: true,
    }));
    assert_sentences("connection_checks", examples);
}
