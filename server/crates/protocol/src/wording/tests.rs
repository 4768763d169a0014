//! Lists every sentence in snapshots, one for each kind of fact.
//! `INSTA_UPDATE=always cargo test --lib wording` renews them.

use std::fmt::Write;

use strum::IntoEnumIterator;

use crate::access::redact::{Reader, Redact};
use crate::fact::{Client, Excerpt, Fact, FactPath, Statement};
use crate::{SessionId, ZnodePath};

mod advice;
mod audit;
mod cluster;
mod console;
mod effect;
mod event;
mod file;
mod files;
mod finding;
mod gap;
mod guard;
mod mirror;
mod operation;
mod plan_refusal;
mod protection;
mod refusal;
mod session;
mod startup;
mod warning;

const ROOT: &str = "/shop";
pub(crate) const CLIENT_NAME: &str = "ledger-04";
pub(crate) const DATA: &str = "order 4711";
pub(crate) const DATA_TIME: &str = "2026-12-26 02:00:00 UTC";

/// A path below `/shop`, such as `path("locks/pay")`.
pub(crate) fn path(relative: &str) -> FactPath {
    znode(relative).into()
}

pub(crate) fn znode(relative: &str) -> ZnodePath {
    ZnodePath::parse(&format!("{ROOT}/{relative}")).unwrap()
}

pub(crate) fn session() -> SessionId {
    SessionId(0x0100_0000_0000_002a)
}

pub(crate) fn client() -> Client {
    let member = znode("locks/pay/lock-0000000007");
    Client::new(&member, Some(CLIENT_NAME), Some(session()))
}

pub(crate) fn excerpt() -> Excerpt {
    Excerpt::new(&znode("jobs/entry-0000000003"), DATA)
}

#[derive(PartialEq)]
enum Everything {
    Masked,
    Hidden,
}

impl Reader for Everything {
    fn can_see_children(&self, _: &ZnodePath) -> bool {
        true
    }

    fn can_see_all_data(&self, path: &ZnodePath) -> bool {
        self.can_see_data(path)
    }

    fn is_unrestricted(&self) -> bool {
        false
    }

    fn can_see(&self, _: &ZnodePath) -> bool {
        *self != Self::Hidden
    }

    fn can_see_data(&self, _: &ZnodePath) -> bool {
        false
    }
}

/// Checks that each code has an example, and compares the sentences with the snapshot called
/// `kind`.
fn assert_sentences<F>(kind: &str, examples: Vec<F>)
where
    F: Fact<Code: IntoEnumIterator>,
{
    for code in F::Code::iter() {
        let has_example = examples.iter().any(|fact| fact.code() == code);
        assert!(has_example, "{kind}: `{code}` has no example");
    }

    let mut listing = String::new();
    for statement in examples.into_iter().map(Statement::from) {
        assert_survives_encoding(&statement);
        assert_redacted(&statement);
        assert_numbers_apart(&statement.to_string());
        writeln!(listing, "{}: {statement}", statement.code()).unwrap();
    }

    insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!(kind, listing);
    });
}

/// Checks that no sentence ends with a number right before the next one starts with a number. In
/// "usually 1.0 s. 7 clients wait", the reader cannot see where the first sentence ends.
fn assert_numbers_apart(text: &str) {
    for (index, _) in text.match_indices(". ") {
        let (before, after) = (&text[..index], &text[index + 2..]);

        // The last word may be a unit.
        let mut last_words = before.rsplit(' ').take(2);
        let ends_with_number = last_words.any(|word| word.contains(char::is_numeric));
        let begins_with_number = after.starts_with(char::is_numeric);
        assert!(!(ends_with_number && begins_with_number), "{text}");
    }
}

fn assert_survives_encoding<F: Fact>(statement: &Statement<F>) {
    let json = serde_json::to_string(statement).unwrap();
    let from_json: Statement<F> = serde_json::from_str(&json).unwrap();
    assert_eq!(from_json.fact(), statement.fact());
    assert_fact_keeps_its_bytes(&json, statement.fact().unwrap());

    let bytes = postcard::to_vec(statement).unwrap();
    let from_postcard: Statement<F> = postcard::from_bytes(&bytes).unwrap();
    assert_eq!(&from_postcard, statement);
}

/// Checks that `json` contains the fact with its fields in declaration order. The order must not
/// change, because the audit log saves this JSON.
fn assert_fact_keeps_its_bytes(json: &str, fact: &impl Fact) {
    let derived = serde_json::to_string(fact).unwrap();
    assert!(json.ends_with(&format!("\"fact\":{derived}}}")), "{json}");
}

/// Removes the session after a masked name. Findings add the session there, because a masked name
/// no longer tells clients apart.
fn without_session(sentence: &str) -> String {
    sentence.replace(&format!("(masked) (session {})", session()), "(masked)")
}

fn assert_redacted<F: Fact>(statement: &Statement<F>) {
    let mut masked = statement.clone();
    masked.redact(&Everything::Masked);

    let expected = statement.to_string();
    let expected = expected.replace(CLIENT_NAME, "(masked)");
    let expected = expected.replace(DATA_TIME, "(masked)");
    let expected = expected.replace(&format!("type `{DATA}`"), "type (masked)");
    let expected = expected.replace("137 messages", "several messages");
    assert_eq!(
        without_session(&masked.to_string()),
        without_session(&expected.replace(DATA, "(masked)"))
    );

    let mut hidden = statement.clone();
    hidden.redact(&Everything::Hidden);

    let json = serde_json::to_string(&hidden).unwrap();
    for secret in [ROOT, CLIENT_NAME, DATA, DATA_TIME] {
        assert!(!json.contains(secret), "{json}");
    }
}
