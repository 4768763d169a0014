use super::{assert_sentences, path};
use crate::action::refusal::PlanRefusal;

#[test]
fn refusals_of_plans() {
    let examples = vec![PlanRefusal::NotItem { path: path("jobs") }];
    assert_sentences("plan_refusals", examples);
}
