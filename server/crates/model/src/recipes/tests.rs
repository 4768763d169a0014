//! Lists the sentences of all recipes in a snapshot. `INSTA_UPDATE=always cargo test --lib recipes` renews it.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use super::{ReleaseRule, all_recipes, declared};

/// Each sentence is listed once, at the first recipe that has it.
#[derive(Default)]
struct Listing {
    text: String,
    known: BTreeSet<&'static str>,
}

impl Listing {
    fn start(&mut self, title: &str) {
        writeln!(self.text, "\n{title}").unwrap();
    }

    fn add(&mut self, field: &str, sentence: &'static str) {
        if !sentence.is_empty() && self.known.insert(sentence) {
            assert!(sentence.ends_with('.'), "{sentence}");
            writeln!(self.text, "  {field}: {sentence}").unwrap();
        }
    }

    fn add_release(&mut self, release: &ReleaseRule) {
        self.add("revoke", release.revoke.err().unwrap_or_default());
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
    listing.add("protection", declared::NO_UNIQUE_NAMES);
    listing.add("protection", declared::NO_SEQUENCE);
    listing.add("protection", declared::HAS_CLAIMS);
    listing.add_release(&declared::RELEASE);

    for (application, recipe) in all_recipes() {
        listing.start(&recipe.names.join(", "));
        listing.add(
            "application",
            application.map_or("", |application| application.fix),
        );
        listing.add("layout", recipe.layout);
        listing.add("protection", recipe.protection.unwrap_or_default());
        listing.add_release(&recipe.release);
    }

    insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!("recipes", listing.text.trim_start());
    });
}
