//! Tells the user which rules lift a protection, and where to write them.

use crate::Role;
use crate::fact::protection::{MissingRules, RulePath};

impl MissingRules {
    pub(crate) fn advice(
        rules: &[Self],
        role: Role,
        has_config_file: bool,
        needs_edit_clusters: bool,
    ) -> String {
        let tables: Vec<_> = rules.iter().map(|rules| tables(rules, role)).collect();
        let next_step = if has_config_file && needs_edit_clusters {
            "To keep the clusters that were saved in the browser, begin the file with `edit_clusters = true`. Then restart the console"
        } else if has_config_file {
            "Then reload or restart the console"
        } else {
            // Without `edit_clusters = true`, adding a policy would disconnect the clusters that
            // were saved in the browser.
            "This console has no configuration file: create one that begins with `edit_clusters = true`, and restart the console with \
         `--config FILE`"
        };

        format!(
            "To allow this anyway, add {}. Such a rule forbids all other actions there. {next_step}",
            tables.join(", and ")
        )
    }
}

fn tables(rules: &MissingRules, role: Role) -> String {
    let names = rules.permissions.iter().map(|name| format!("\"{name}\""));
    let names = Vec::from_iter(names).join(", ");

    let patterns = Vec::from_iter(rules.paths.iter().map(pattern));
    let paths = match patterns.as_slice() {
        [one] => format!("the `path` `{one}`"),
        many => format!("each `path` in this list: `{}`", many.join("`, `")),
    };

    format!(
        "a `[[policy]]` with `cluster = \"{}\"` and `allow = {{ {role} = [{names}] }}` for {paths}",
        rules.cluster.text()
    )
}

fn pattern(path: &RulePath) -> String {
    // A pattern cannot escape the stars in a name. A single star matches any run of them, so each
    // run is collapsed into one star.
    let mut top: Vec<char> = path.top.text().chars().collect();
    top.dedup_by(|a, b| *a == '*' && *b == '*');

    let levels = "/*".repeat(path.levels as usize);
    let descendants = if path.recursive { "/**" } else { "" };
    format!("{}{levels}{descendants}", String::from_iter(top)).replace("//", "/")
}
