//! Keeps the order and the colours of a ranking steady while its figures drift.

use std::collections::HashMap;

const COLOURS: [&str; 4] = ["series-1", "series-2", "series-3", "series-4"];
/// The CSS class for all entries that have no colour of their own.
pub const OTHERS_CLASS: &str = "series-others";

/// A ranking of locks or clients by their waiting time, the highest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ranking {
    pub names: Vec<String>,
    /// For each of the [`COLOURS`], the name that currently has it.
    owners: [Option<String>; 4],
}

impl Ranking {
    /// Returns the ranking for new `weights`. These are the names with their waiting times, the
    /// highest first.
    ///
    /// Without `keeps_order`, the ranking takes the order of `weights`. With it, the ranking starts
    /// from its previous order, and a name overtakes another only if it has clearly more waiting. A
    /// name keeps its colour while it is among the first four.
    #[must_use]
    pub fn next(&self, weights: &[(String, u64)], keeps_order: bool) -> Self {
        let mut order = Vec::from_iter(weights);
        if keeps_order {
            let places: HashMap<&String, usize> = self.names.iter().zip(0..).collect();
            order.sort_by_key(|(name, _)| places.get(name).copied().unwrap_or(usize::MAX));

            // This is an insertion sort with a tolerance. Each name moves in front of the first
            // name above it that has less than 7/8 of its waiting time.
            for end in 1..order.len() {
                let least = order[end].1 - order[end].1 / 8;
                let overtaken = order[..end].iter().position(|(_, weight)| *weight < least);
                order[overtaken.unwrap_or(end)..=end].rotate_right(1);
            }
        }

        // An entry with at most 1% of the waiting is too thin in the chart to need a colour.
        let least = weights.iter().map(|(_, weight)| weight).sum::<u64>() / 100;
        let first = order.iter().take(COLOURS.len()).filter(|it| it.1 > least);
        let first = Vec::from_iter(first.map(|(name, _)| name));
        // Names that no longer qualify give up their colour, and the new ones take the free
        // colours.
        let mut owners = (self.owners.clone()).map(|it| it.filter(|name| first.contains(&name)));
        for name in first {
            if !owners.iter().flatten().any(|owner| owner == name)
                && let Some(free) = owners.iter_mut().find(|owner| owner.is_none())
            {
                *free = Some(name.clone());
            }
        }

        Self {
            names: order.iter().map(|(name, _)| name.clone()).collect(),
            owners,
        }
    }

    /// Returns the CSS class of a name's colour, or `None` if the name has no colour of its own.
    pub fn colour_of(&self, name: &str) -> Option<&'static str> {
        let mut owners = self.owners.iter();
        Some(COLOURS[owners.position(|owner| owner.as_deref() == Some(name))?])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(before: &Ranking, weights: &[(&str, u64)], keeps_order: bool) -> Ranking {
        let weights = weights.iter().map(|(name, it)| ((*name).to_owned(), *it));
        before.next(&Vec::from_iter(weights), keeps_order)
    }

    #[test]
    fn small_lead_does_not_reorder() {
        let first = next(&Ranking::default(), &[("a", 100), ("b", 99)], false);
        let drifted = [("b", 105), ("a", 100)];

        assert_eq!(next(&first, &drifted, true).names, ["a", "b"]);
        assert_eq!(next(&first, &drifted, false).names, ["b", "a"]);
        assert_eq!(
            next(&first, &[("c", 500), ("b", 130), ("a", 100)], true).names,
            ["c", "b", "a"]
        );
    }

    #[test]
    fn colour_follows_the_name_and_not_the_place() {
        let weights = [("a", 50), ("b", 40), ("c", 30), ("d", 20), ("e", 10)];
        let first = next(&Ranking::default(), &weights, false);
        let later = next(
            &first,
            &[("e", 900), ("b", 400), ("a", 50), ("d", 20), ("c", 1)],
            true,
        );

        let colours = ["a", "b", "c", "d", "e"].map(|name| later.colour_of(name));
        assert_eq!(
            colours.map(Option::unwrap_or_default),
            ["series-1", "series-2", "", "series-4", "series-3"]
        );
    }
}
