//! Names files after the hash of their content, so that browsers can cache them forever.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use sha2::{Digest, Sha256};

use crate::files;

/// URLs of the written files, relative to their folder, by their source name.
#[derive(Debug)]
pub(crate) struct Assets {
    directory: PathBuf,
    urls: BTreeMap<String, String>,
}

impl Assets {
    pub(crate) fn new(directory: PathBuf) -> Self {
        Self {
            directory,
            urls: BTreeMap::new(),
        }
    }

    /// Writes a file as `<stem>-<hash>.<extension>`.
    pub(crate) fn add(&mut self, name: &str, content: &[u8]) -> Result<()> {
        let base = name.rsplit('/').next().unwrap_or(name);
        let (stem, extension) = base
            .rsplit_once('.')
            .with_context(|| format!("{name} has no extension"))?;
        let file = format!(
            "{stem}-{}.{extension}",
            files::hex(&Sha256::digest(content)[..8])
        );
        self.write(name, &file, content)
    }

    pub(crate) fn write(&mut self, name: &str, file: &str, content: &[u8]) -> Result<()> {
        let path = self.directory.join(file);
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent)
                .with_context(|| format!("cannot create {}", parent.display()))?;
        }

        fs::write(&path, content).with_context(|| format!("cannot write {}", path.display()))?;
        if self.urls.insert(name.to_owned(), file.to_owned()).is_some() {
            bail!("two assets are named {name}");
        }
        Ok(())
    }

    /// Replaces each `{{name}}` by the URL of that file. Unknown names are errors.
    pub(crate) fn fill_placeholders(&self, text: &str) -> Result<String> {
        let mut filled = String::with_capacity(text.len());
        let mut rest = text;
        while let Some((before, after)) = rest.split_once("{{") {
            let (name, after) = after
                .split_once("}}")
                .context("a placeholder is not closed")?;
            filled.push_str(before);
            filled.push_str(
                self.urls
                    .get(name)
                    .with_context(|| format!("there is no asset {name}"))?,
            );
            rest = after;
        }
        filled.push_str(rest);

        Ok(filled)
    }

    /// Returns all style sheets of a directory as one, without comments and indentation.
    pub(crate) fn join_style_sheets(&self, directory: &Path) -> Result<String> {
        let mut joined = String::new();
        for path in files::list_files(directory)? {
            let text = strip_comments(&self.fill_placeholders(&files::read_text(&path)?)?)
                .with_context(|| path.display().to_string())?;
            if text.matches('{').count() != text.matches('}').count() {
                bail!("{}: unbalanced braces", path.display());
            }

            for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
                joined.push_str(line);
                joined.push('\n');
            }
        }

        Ok(joined)
    }
}

fn strip_comments(sheet: &str) -> Result<String> {
    let mut text = String::with_capacity(sheet.len());
    let mut rest = sheet;
    while let Some((before, comment)) = rest.split_once("/*") {
        text.push_str(before);
        rest = comment
            .split_once("*/")
            .context("a comment is not closed")?
            .1;
    }
    text.push_str(rest);
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assets() -> Assets {
        let mut assets = Assets::new(PathBuf::from("unused"));
        assets.urls.insert(
            "frontend.css".to_owned(),
            "/assets/frontend-1.css".to_owned(),
        );
        assets
    }

    #[test]
    fn placeholders_become_urls() {
        let filled = assets()
            .fill_placeholders("a {{frontend.css}} b {{frontend.css}}")
            .expect("known");
        assert_eq!(filled, "a /assets/frontend-1.css b /assets/frontend-1.css");
    }

    #[test]
    fn invalid_placeholder_is_an_error() {
        assert!(assets().fill_placeholders("{{frontend.js}}").is_err());
        assert!(assets().fill_placeholders("{{frontend.css").is_err());
    }

    #[test]
    fn comments_are_removed() {
        assert_eq!(
            strip_comments("a /* b */ c /**/d").expect("closed"),
            "a  c d"
        );
        assert!(strip_comments("a /* b").is_err());
    }
}
