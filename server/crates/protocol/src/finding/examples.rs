//! The values that the examples of findings share.

use crate::fact::protection::Protection;
use crate::fact::{Client, Excerpt, Guidance, RecipeText, Verbatim};
use crate::wording::tests::{CLIENT_NAME, DATA_TIME};
pub(super) use crate::wording::tests::{client, excerpt, path, session, znode};
use crate::{SessionId, Timestamp};

pub(crate) const SINCE: Timestamp = Timestamp(1_798_247_826_000);
pub(crate) const OTHER_SESSION: SessionId = SessionId(0x0100_0000_0000_002b);
pub(super) const HOLDER: &str = "locks/pay/lock-0000000007";
pub(crate) const WAITER: &str = "locks/pay/lock-0000000009";
pub(super) const ITEM: &str = "jobs/entry-0000000003";

pub(crate) fn unnamed_client() -> Client {
    Client::new(&znode(WAITER), None, Some(OTHER_SESSION))
}

pub(super) fn client_name() -> Excerpt {
    Excerpt::new(&znode(ITEM), CLIENT_NAME)
}

pub(super) fn lease_end() -> Excerpt {
    Excerpt::new(&znode("nightly/lease_holder"), DATA_TIME)
}

pub(super) fn kafka() -> Verbatim {
    Verbatim::new("Kafka")
}

pub(super) fn restart() -> RecipeText {
    RecipeText::new(Guidance::Tried("Restart it."))
}

pub(super) fn protection() -> Protection {
    Protection::OtherApplication {
        application: Verbatim::new("Solr"),
        fix: RecipeText::new(Guidance::Tried("It belongs to another application.")),
    }
}

pub(super) fn server() -> Verbatim {
    Verbatim::new("zk2:2181")
}

pub(super) fn servers() -> Vec<Verbatim> {
    vec![Verbatim::new("zk1:2181"), server()]
}
