//! The keys of `console.example.toml`, whose names and defaults the unit tests of `config` compare
//! with the code.
//!
//! The comment above a table or a key is its meaning. A key that is commented out has an example
//! value. Its line may end with `# required`, `# default` or `# default: TEXT`.

const EXAMPLE: &str = include_str!("../../../server/console.example.toml");
const HEADER: &str = "| key | default | meaning |\n|---|---|---|\n";

pub(super) fn generate() -> String {
    let mut page = format!("## Top level\n\n{HEADER}");
    let mut comment = Vec::new();

    for line in EXAMPLE.lines() {
        let text = line.trim_start_matches('#').trim();
        let is_table = text.starts_with('[') && text.ends_with(']');
        let entry = text.split_once(" = ").filter(|(key, _)| !key.contains(' '));
        if !is_table && entry.is_none() && !text.is_empty() {
            comment.push(text);
            continue;
        }

        let meaning = std::mem::take(&mut comment).join(" ");
        assert!(
            text.is_empty() || !meaning.is_empty(),
            "`{text}` needs a comment above it"
        );

        if is_table {
            page += &format!("\n## `{text}`\n\n{meaning}\n\n{HEADER}");
        } else if let Some((key, value)) = entry {
            let value = if line.starts_with('#') {
                Value::commented_out(value)
            } else {
                Value::default_only(value)
            };
            page += &row(key, &value, &meaning);
        }
    }

    page
}

struct Value<'a> {
    /// The default value, as Markdown.
    default: String,
    example: Option<&'a str>,
}

impl<'a> Value<'a> {
    fn default_only(value: &str) -> Self {
        Self {
            default: format!("`{value}`"),
            example: None,
        }
    }

    fn commented_out(text: &'a str) -> Self {
        let (value, remark) = text.split_once("  # ").unwrap_or((text, "none"));
        if remark == "default" {
            return Self::default_only(value);
        }

        Self {
            default: remark.trim_start_matches("default: ").to_owned(),
            example: Some(value),
        }
    }
}

fn row(key: &str, value: &Value<'_>, meaning: &str) -> String {
    let example = value
        .example
        .map(|example| format!(" Example: `{example}`"));
    let meaning = format!("{meaning}{}", example.unwrap_or_default());

    format!(
        "| `{key}` | {} | {} |\n",
        value.default,
        meaning.replace('|', "\\|")
    )
}
