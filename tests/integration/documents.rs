//! No link in a Markdown file is dead, the documents for developers name only files that exist, and
//! a test runs the commands of each page for operators.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fs;
use std::path::{Path, PathBuf};

use harness::requirements::package_file;

/// The tests that extract the shell blocks of pages.
const RUNNERS: [&str; 4] = [
    "integration/files_commands.rs",
    "packages/containers.sh",
    "packages/kubernetes.sh",
    "packages/server.sh",
];

fn read(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

/// Lists all files below a folder, except Git's own files and the output of builds.
pub(crate) fn files_below(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();

    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        if !entry.file_type().unwrap().is_dir() {
            files.push(entry.path());
        } else if entry.file_name() != ".git" && entry.file_name() != "target" {
            files.extend(files_below(&entry.path()));
        }
    }
    files
}

fn pages_below(folder: &Path) -> Vec<PathBuf> {
    let mut pages = files_below(folder);
    pages.retain(|file| file.extension().is_some_and(|extension| extension == "md"));

    assert!(!pages.is_empty(), "{} has no pages", folder.display());
    pages
}

/// The lines outside of code blocks.
fn prose(markdown: &str) -> impl Iterator<Item = &str> {
    let mut is_code = false;

    markdown.lines().filter(move |line| {
        // Each fence switches between prose and code.
        is_code ^= line.trim_start().starts_with("```");
        !is_code
    })
}

/// The targets of the links and images in a line, except URLs.
fn relative_links(line: &str) -> impl Iterator<Item = &str> {
    let starts = line.split("](").skip(1);
    let targets = starts.filter_map(|start| Some(start.split_once(')')?.0));
    targets.filter(|target| !target.contains("://"))
}

/// The anchor that GitHub gives a heading. `None` for other lines.
fn anchor(line: &str) -> Option<String> {
    let title = line.strip_prefix('#')?.trim_start_matches('#').trim();
    let mut anchor = title.to_lowercase().replace(' ', "-");

    anchor.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
    Some(anchor)
}

/// Whether a link on a page leads to a file, and to a heading if it names one.
fn is_alive(page: &Path, link: &str) -> bool {
    let (path, heading) = link.split_once('#').unwrap_or((link, ""));
    let file = match path {
        "" => page.to_owned(),
        path => page.with_file_name(path),
    };

    let has_heading = || {
        prose(&read(&file))
            .filter_map(anchor)
            .any(|own| own == heading)
    };
    file.exists() && (heading.is_empty() || has_heading())
}

#[test]
fn no_link_is_dead() {
    let mut dead = Vec::new();

    for page in pages_below(&package_file("..")) {
        let text = read(&page);
        let links = prose(&text).flat_map(relative_links);
        let links = links.filter(|link| !is_alive(&page, link));
        dead.extend(links.map(|link| format!("{}: {link}", page.display())));
    }

    assert!(dead.is_empty(), "dead links: {dead:#?}");
}

/// Returns the files and folders of the repository that a line names in backticks, such as
/// `judge/stall.rs` or `server/docs`.
///
/// A name counts if it has the extension of a source file, ends with a slash, or begins with a
/// top-level folder. Names with capitals in place of a word (`TOPIC.rs`) or with wildcards are
/// examples.
fn named_files(line: &str) -> impl Iterator<Item = &str> {
    const EXTENSIONS: [&str; 8] = [".rs", ".md", ".py", ".sh", ".css", ".js", ".java", "/"];
    const TOP_FOLDERS: [&str; 6] = [
        "server/",
        "frontend/",
        "tests/",
        "assets/",
        ".ci/",
        ".github/",
    ];

    line.split('`').skip(1).step_by(2).filter(|name| {
        let is_plain = name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c));
        let is_example = name.contains("TOPIC") || name.contains("NAME");
        let is_elsewhere = name.starts_with(['/', '-']) || name.starts_with("target/");
        let is_file = EXTENSIONS
            .iter()
            .any(|extension| name.ends_with(extension) && name != extension)
            || TOP_FOLDERS.iter().any(|folder| name.starts_with(folder));
        is_plain && is_file && !is_example && !is_elsewhere
    })
}

/// A document may leave out the folders that its context gives, so the name only has to be the end
/// of a path.
#[test]
fn files_named_for_developers_exist() {
    let repository = package_file("..");
    let files = files_below(&repository);
    let paths: HashSet<&Path> = files.iter().flat_map(|file| file.ancestors()).collect();

    let mut missing = Vec::new();
    for page in pages_below(&repository) {
        // The pages for operators name files on their machines.
        if page.starts_with(repository.join("server/docs")) {
            continue;
        }

        for name in prose(&read(&page)).flat_map(named_files) {
            if !paths.iter().any(|path| path.ends_with(name)) {
                missing.push(format!("{}: {name}", page.display()));
            }
        }
    }

    assert!(missing.is_empty(), "missing files: {missing:#?}");
}

#[test]
fn readme_of_the_protocol_lists_its_modules() {
    let source = package_file("../server/crates/protocol/src");
    let readme = read(&source.join("../README.md"));

    let mut listed = BTreeMap::new();
    for row in readme.lines().filter(|line| line.starts_with("| `")) {
        // The first column has a folder, and the third has its modules in backticks. `cells[0]` is
        // the empty text before the first bar.
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let modules = cells[3].split('`').skip(1).step_by(2).map(str::to_owned);
        listed.insert(cells[1].trim_matches('`').to_owned(), modules.collect());
    }

    let mut declared = BTreeMap::new();
    for folder in declared_modules(&source.join("lib.rs"), &["pub mod ", "mod "]) {
        let modules = declared_modules(&source.join(format!("{folder}.rs")), &["pub mod "]);
        declared.insert(folder, modules);
    }

    assert_eq!(listed, declared);
}

/// Returns the modules whose declaration in a file begins with one of the `keywords`.
fn declared_modules(file: &Path, keywords: &[&str]) -> BTreeSet<String> {
    let code = read(file);
    let names = code.lines().filter_map(|line| {
        let name = keywords.iter().find_map(|start| line.strip_prefix(start))?;
        name.strip_suffix(';')
    });
    names.map(str::to_owned).collect()
}

#[test]
fn pages_named_in_packages_exist() {
    let docs = package_file("../server/docs");

    for file in files_below(&package_file("../server/packaging")) {
        let text = read(&file);
        let starts = text.split("docs/").skip(1);
        let names = starts.filter_map(|start| Some(start.lines().next()?.split_once(".md")?.0));

        for name in names {
            let page = docs.join(format!("{name}.md"));
            assert!(page.exists(), "{} names {name}.md", file.display());
        }
    }
}

#[test]
fn every_page_with_commands_is_run() {
    let runners = RUNNERS.map(|runner| read(&package_file(runner))).concat();
    let calls = runners.lines().filter(|line| {
        line.trim_start().starts_with("documented ") || line.contains("read_document(")
    });
    let arguments: Vec<&str> = calls.flat_map(|line| line.split([' ', '"'])).collect();

    let docs = package_file("../server/docs");
    for page in pages_below(&docs) {
        let name = page.strip_prefix(&docs).unwrap().to_str().unwrap();
        let text = read(&page);

        for fence in ["```bash", "```console", "```shell"] {
            assert!(!text.contains(fence), "{name}: tests run only ```sh blocks");
        }
        assert!(
            !text.contains("```sh") || arguments.contains(&name),
            "no test runs the commands of {name}; add it to one of {RUNNERS:?}"
        );
    }
}
