//! Lists the sentences of all recipes in a snapshot. `INSTA_UPDATE=always cargo test --lib recipes`
//! renews it.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use zooscope_protocol::fact::Guidance;

use super::applications::APPLICATIONS;
use super::{Evidence, ReleaseRule, all_recipes, declared, known_software};

/// Builds the text that is compared with the snapshot: a title for each recipe, followed by its
/// guidance sentences. A sentence that several recipes share is listed only under the first one.
#[derive(Default)]
struct Listing {
    text: String,
    /// The sentences that are already in `text`.
    known: BTreeSet<String>,
}

impl Listing {
    fn start(&mut self, title: &str) {
        writeln!(self.text, "\n{title}").unwrap();
    }

    fn add(&mut self, field: &str, guidance: impl Into<Option<Guidance>>) {
        let Some(guidance) = guidance.into() else {
            return;
        };

        let sentence = guidance.to_string();
        if self.known.insert(sentence.clone()) {
            assert!(sentence.ends_with('.'), "{sentence}");
            writeln!(self.text, "  {field}: {sentence}").unwrap();
        }
    }

    fn add_release(&mut self, release: &ReleaseRule) {
        self.add("revoke", release.revoke.err());
        self.add("reaction", release.reaction);
        self.add("late_release", release.late_release);
        self.add("waiter_deleted", release.waiter_deleted);
    }
}

#[test]
fn recipes_have_sentences() {
    let mut listing = Listing::default();

    listing.start("defaults");
    listing.add_release(&ReleaseRule::COMMON);
    listing.add_release(&ReleaseRule::UNKNOWN);
    listing.add_release(&ReleaseRule::GROUP_MEMBER);

    listing.start("declared");
    listing.add("protection", super::release::NO_UNIQUE_NAMES);
    listing.add("protection", declared::EPHEMERAL_ITEMS);
    listing.add("protection", declared::NO_SEQUENCE);
    listing.add("protection", declared::HAS_CLAIMS);
    listing.add_release(&declared::RELEASE);

    for application in APPLICATIONS {
        listing.start(application.name);
        listing.add("fix", application.fix);
        for mode in application.modes {
            listing.add("mode", mode.summary);
            listing.add("fix in that mode", mode.fix);
        }
        for leadership in application.leaderships {
            listing.add(&format!("no {}", leadership.role), leadership.fix);
        }
        for publication in application.publications {
            listing.add(&format!("another {}", publication.role), publication.fix);
        }
        for fault in application.faults {
            listing.add(fault.name, fault.fix);
        }
    }

    for (_, recipe) in all_recipes() {
        listing.start(&recipe.names.join(", "));
        listing.add("layout", Guidance::Description(recipe.layout));
        listing.add("protection", recipe.protection);
        listing.add_release(&recipe.release);
    }

    insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!("recipes", listing.text.trim_start());
    });
}

#[test]
fn advice_is_tried_only_where_the_application_ran() {
    for application in known_software()
        .iter()
        .filter(|software| software.is_application)
    {
        for capability in &application.capabilities {
            let is_tried = |guidance: &Guidance| matches!(guidance, Guidance::Tried(_));
            assert!(
                capability.evidence == Evidence::Run || !capability.guidance.iter().any(is_tried),
                "{}: {capability:?}",
                application.name
            );
        }
    }
}
