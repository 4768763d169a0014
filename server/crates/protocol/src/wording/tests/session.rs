use super::assert_sentences;
use crate::fact::Verbatim;
use crate::tree::session::{AddressOrigin, AdminProblem, FailedQuery, QueryError, SourceProblem};

fn failure(command: &str, error: QueryError) -> FailedQuery {
    FailedQuery {
        command: Verbatim::new(command),
        error,
    }
}

#[test]
fn source_problems() {
    let url = || Verbatim::new("http://zk1:8080/commands");
    let watches_unknown = |error| SourceProblem::WatchesUnknown { error };
    let too_many = |count, limit| watches_unknown(QueryError::TooManyWatches { count, limit });
    let words_failed = |address| SourceProblem::WordsFailed {
        failures: vec![
            failure("cons", QueryError::Unreachable),
            failure("dump", QueryError::Timeout),
        ],
        admin: AdminProblem::TurnedOff,
        address,
    };

    let examples = vec![
        SourceProblem::NotAnsweredYet,
        SourceProblem::NoClientAddress,
        SourceProblem::DuplicateServer {
            other: Verbatim::new("zk1:2181"),
        },
        SourceProblem::LoadBalanced,
        SourceProblem::MembersUnknown,
        SourceProblem::LocalSessions,
        watches_unknown(QueryError::NotAllowed),
        watches_unknown(QueryError::TurnedOff),
        watches_unknown(QueryError::NotServing),
        watches_unknown(QueryError::AnswerTooLong { max_mib: 64 }),
        watches_unknown(QueryError::InvalidAnswer),
        too_many(501, 500),
        too_many(20_001, 500),
        too_many(20_001, 20_000),
        SourceProblem::QueriesPaused {
            failures: vec![failure("dump", QueryError::Paused)],
        },
        watches_unknown(QueryError::ProxyFailed),
        watches_unknown(QueryError::TlsFailed),
        watches_unknown(QueryError::LoadBalanced),
        SourceProblem::ProxyFailed,
        SourceProblem::TlsFailed {
            admin: AdminProblem::NotQueried { url: url() },
        },
        SourceProblem::WordsTurnedOff {
            admin: AdminProblem::OtherServer {
                url: url(),
                port: 2182,
            },
        },
        SourceProblem::WordsNotAllowed {
            failures: vec![failure("cons", QueryError::NotAllowed)],
            admin: AdminProblem::QueryFailed {
                url: url(),
                error: QueryError::Unreachable,
            },
        },
        words_failed(AddressOrigin::ConnectString),
        words_failed(AddressOrigin::EnsembleConfig),
        words_failed(AddressOrigin::GuessedPort),
    ];
    assert_sentences("source_problems", examples);
}
