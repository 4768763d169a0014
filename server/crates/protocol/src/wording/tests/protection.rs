use super::warning::{directory, from_recipe};
use super::{assert_sentences, path};
use crate::fact::protection::{DirectoryKind, Protection};
use crate::fact::{Guidance, RecipeText, Verbatim};

#[test]
fn protections() {
    let kafka = Protection::OtherApplication {
        application: Verbatim::new("Kafka"),
        fix: RecipeText::new(Guidance::Tried("It belongs to Kafka. Use `kafka-topics`.")),
    };

    let examples = vec![
        kafka.clone(),
        Protection::PossibleApplication {
            application: Some(Verbatim::new("Kafka")),
            top: path("brokers"),
        },
        Protection::PossibleApplication {
            application: None,
            top: path("logs"),
        },
        Protection::ProtectedRecipe {
            description: from_recipe(),
        },
        Protection::ContainsProtected {
            path: path("kafka"),
            protection: Box::new(kafka),
        },
        Protection::LikelyMember {
            owner: directory(DirectoryKind::Lock),
        },
        Protection::ContainsLikelyInUse {
            directory: directory(DirectoryKind::Queue),
        },
        Protection::LikelyQueue {
            queue: path("jobs"),
        },
        Protection::ActionsOff {
            path: path("jobs"),
            recipe: Verbatim::new("billing"),
            note: None,
        },
    ];
    assert_sentences("protections", examples);
}
