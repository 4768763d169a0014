//! The headline of the list of problems.

use super::many;

/// The open problems that a list shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenCount {
    pub all: usize,
    /// The number of critical problems, or `None` if it is not known.
    pub critical: Option<usize>,
    /// Whether more problems may match than were loaded.
    pub is_lower_bound: bool,
}

/// Returns the headline in two parts. The first part is shown in the colour of the worst problem.
pub fn problems_headline(count: OpenCount) -> (String, String) {
    let bound = if count.is_lower_bound {
        "At least "
    } else {
        ""
    };
    let subject = format!("{bound}{}", many(count.all as u64, "problem", "problems"));
    let verb = if count.all == 1 { "is" } else { "are" };

    let rest = match count.critical {
        None | Some(0) => format!(" {verb} open"),
        Some(critical) if critical == count.all => format!(" {verb} critical"),
        Some(critical) => format!(" {verb} open, {critical} critical"),
    };
    (subject, rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headline_counts_open_and_critical_problems() {
        let headline = |all, critical, is_lower_bound| {
            let (subject, rest) = problems_headline(OpenCount {
                all,
                critical,
                is_lower_bound,
            });
            subject + &rest
        };

        assert_eq!(headline(1, Some(0), false), "1 problem is open");
        assert_eq!(headline(2, Some(2), false), "2 problems are critical");
        assert_eq!(
            headline(7, Some(2), false),
            "7 problems are open, 2 critical"
        );
        assert_eq!(headline(50, None, true), "At least 50 problems are open");
    }
}
