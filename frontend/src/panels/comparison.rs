//! The figures of a lock or queue before and after a change.

use leptos::prelude::*;

use crate::components::dynamic;
use crate::format::{UNKNOWN, or_unknown};
use crate::panels::profile::Profile;
use crate::text;

/// One line of the comparison. Each value is a number with its text.
#[derive(Clone, PartialEq)]
pub(crate) struct Figure {
    pub(crate) label: &'static str,
    pub(crate) before: Option<(f64, String)>,
    pub(crate) after: Option<(f64, String)>,
    /// Whether a lower value is the worse one.
    pub(crate) is_supply: bool,
}

impl Figure {
    /// Renders the factor of the change. It stands out only if it is large, and for the worse.
    fn change(&self) -> AnyView {
        let Some(((before, earlier), (after, later))) =
            self.before.as_ref().zip(self.after.as_ref())
        else {
            return UNKNOWN.into_any();
        };
        match text::any_change(*before, *after).filter(|_| earlier != later) {
            Some((factor, is_rise)) => {
                let is_large = text::change(*before, *after).is_some();
                factor_mark(factor, is_large && is_rise != self.is_supply)
            }
            None => "same".into_any(),
        }
    }
}

/// Renders the factor of a change, such as `↑ 15×`. Returns `None` if the two values hardly differ.
pub(crate) fn change_mark(before: Option<f64>, after: Option<f64>) -> Option<AnyView> {
    let (factor, is_rise) = text::change(before?, after?)?;
    Some(factor_mark(factor, is_rise))
}

fn factor_mark(factor: String, is_worse: bool) -> AnyView {
    let class = match is_worse {
        true => "change warn num",
        false => "change quiet num",
    };
    view! { <span class=class data-testid="change">{factor}</span> }.into_any()
}

/// Renders the figures of the profile's period, or those before and after its change.
pub(crate) fn comparison(profile: Profile, figures: fn(Profile) -> Option<Vec<Figure>>) -> AnyView {
    let content = Memo::new(move |_| {
        let (times, change) = (profile.times()?, profile.change());
        let period = change.map_or_else(|| times.whole(), |change| times.of_change(change));
        Some((period, change.is_some(), figures(profile)?))
    });

    let table = move || {
        let (period, has_change, figures) = content.get()?;
        let row = |figure: Figure| {
            let change = has_change.then(|| view! { <td class="quiet">{figure.change()}</td> });
            let [before, after] =
                [figure.before, figure.after].map(|value| or_unknown(value.map(|it| it.1)));
            let before = has_change.then(|| view! { <td class="soft">{before}</td> });
            view! { <tr><th scope="row">{figure.label}</th> {before} <td class="strong">{after}</td> {change}</tr> }
        };
        let title =
            |title: &'static str| has_change.then(|| view! { <th scope="col">{title}</th> });

        Some(view! {
            <table class="waiting-figures num" data-testid="waiting-figures">
                <thead><tr><td></td> {title("Before")} <th scope="col">{text::capitalized(&period)}</th> {title("Change")}</tr></thead>
                <tbody>{Vec::from_iter(figures.into_iter().map(row))}</tbody>
            </table>
        })
    };
    view! { <div class="waiting-side">{dynamic(table)}</div> }.into_any()
}
