use strum::IntoEnumIterator as _;

use super::{CLIENT_NAME, DATA, assert_numbers_apart, assert_sentences, client, path, znode};
use crate::fact::{Client, Fact as _, Guidance, RecipeText, Verbatim};
use crate::finding::deadlocks::DeadlockAdvice;
use crate::finding::examples::{OTHER_SESSION, SINCE, WAITER, unnamed_client};
use crate::finding::summary::{Phrase, Summary};
use crate::finding::{Explanation, Names};
use crate::tree::recipe::DetectionReason;
use crate::{Finding, FindingCode, FindingFact, FindingScope, Severity, Timestamp};

const NOW: Timestamp = Timestamp(SINCE.0 + 723_000);

fn finding(fact: FindingFact) -> Finding {
    let about = FindingScope::Lock(znode("locks/pay"));
    Finding::new(fact, Severity::Warn, about, Vec::new())
}

fn release_advice(next_holder: Option<Client>) -> DeadlockAdvice {
    DeadlockAdvice::ReleaseLock {
        lock: path("locks/pay"),
        holder: client(),
        next_holder: next_holder.map(Box::new),
        avoids_election: false,
    }
}

#[test]
fn findings_have_sentences() {
    assert_sentences("findings", FindingFact::examples());
}

#[test]
fn findings_have_titles_summaries_and_past_sentences() {
    let line = |fact| {
        let finding = finding(fact);
        let texts = [
            finding.title(),
            finding.summary().text(NOW),
            finding.past_sentence(),
        ];
        texts.join(" | ") + "\n"
    };
    let mut lines: Vec<String> = FindingFact::examples().into_iter().map(line).collect();
    lines.dedup();

    insta::with_settings!({ snapshot_path => "../snapshots", prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!("finding_summaries", lines.concat());
    });
}

#[test]
fn summaries_and_headlines_are_short() {
    for fact in FindingFact::examples() {
        let finding = finding(fact);

        for summary in [finding.summary(), finding.past_summary()] {
            let text = summary.text(NOW);
            assert!(text.split(' ').count() <= 25, "{text}");

            let headline = Phrase::join(&summary.headline, NOW);
            assert!(
                headline.split(' ').count() <= Summary::MAX_HEADLINE_WORDS,
                "{headline}"
            );
        }
    }
}

#[test]
fn texts_of_findings_keep_their_numbers_apart() {
    for finding in FindingFact::examples().into_iter().map(finding) {
        let Explanation { meaning, fix } = finding.code().explanation();
        let texts = [
            finding.summary().text(NOW),
            finding.past_sentence(),
            finding.past_summary().text(NOW),
            meaning,
            fix,
        ];
        texts.iter().for_each(|text| assert_numbers_apart(text));
    }
}

/// Tooltips and alerts show the sentences of findings as plain text. Only the value of an item's
/// field stands in backticks, so that Slack does not format it.
#[test]
fn sentences_of_findings_have_no_backticks() {
    for finding in FindingFact::examples().into_iter().map(finding) {
        let texts = [
            finding.statement.to_string(),
            finding.summary().text(NOW),
            finding.past_sentence(),
        ];
        let text = texts.concat().replace(&format!("`{DATA}`"), "");
        assert!(!text.contains('`'), "{texts:?}");
        assert!(!texts[1].contains('`'), "{texts:?}");
    }
}

#[test]
fn explanations_name_keys_only_to_configure_them() {
    const VERBS: [&str; 5] = ["set ", "raise ", "configur", " setting", "run "];

    for code in FindingCode::iter() {
        let Explanation { meaning, fix } = code.explanation();
        let sentences = meaning.split(". ").chain(fix.split(". "));

        for sentence in sentences.filter(|sentence| sentence.contains('`')) {
            let sentence = sentence.to_lowercase();
            assert!(
                VERBS.iter().any(|verb| sentence.contains(verb)),
                "{code}: {sentence}"
            );
        }
    }
}

#[test]
fn finding_with_a_since_began_then() {
    for fact in FindingFact::examples() {
        let code = fact.code();
        let json = serde_json::to_value(&fact).unwrap();
        let fields = &json[code.to_string()];
        let changed_at = fields.get("changed_at").filter(|it| !it.is_null());

        if let Some(since) = changed_at.or(fields.get("since")) {
            let since = serde_json::from_value(since.clone()).unwrap();
            assert_eq!(finding(fact).began(), Some(since), "{code}");
        }
    }
}

#[test]
fn findings_have_names() {
    let line = |code: FindingCode| {
        let Names {
            singular, plural, ..
        } = code.names();
        format!("{code}: 1 {singular}, 2 {plural}\n")
    };
    let listing: String = FindingCode::iter().map(line).collect();

    insta::with_settings!({ snapshot_path => "../snapshots", prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!("finding_names", listing);
    });
}

#[test]
fn titles_have_at_most_six_words() {
    for title in FindingCode::iter().map(FindingCode::title) {
        assert!(title.split(' ').count() <= 6, "{title}");
    }
}

#[test]
fn deadlock_advice_has_sentences() {
    let examples = vec![
        release_advice(Some(unnamed_client())),
        release_advice(None),
        DeadlockAdvice::EndProcess,
    ];
    assert_sentences("deadlock_advice", examples);
}

#[test]
fn detection_reasons_have_sentences() {
    let examples = vec![
        DetectionReason::Layout {
            libraries: ["kazoo.Lock", "kazoo.Election"].map(Verbatim::new).into(),
            layout: RecipeText::new(Guidance::Description(
                "`<32 hex>__lock__<seq>`: the lowest number holds.",
            )),
        },
        DetectionReason::Handovers,
        DetectionReason::Stated,
        DetectionReason::ItemsLeftInOrder,
        DetectionReason::Declared {
            recipe: Verbatim::new("orders"),
            path: Verbatim::new("/orders/*"),
            members: Verbatim::new(r"w-(?<sequence>\d+)"),
        },
    ];
    assert_sentences("detection_reasons", examples);
}

#[test]
fn only_namesakes_are_named_with_their_sessions() {
    let advice = |name| {
        let next = Client::new(&znode(WAITER), Some(name), Some(OTHER_SESSION));
        crate::wording::Wording::sentence(&release_advice(Some(next)))
    };

    assert_eq!(advice("other").matches("(session 0x").count(), 0);
    assert_eq!(advice(CLIENT_NAME).matches("(session 0x").count(), 2);
}
