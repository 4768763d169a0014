//! Data in ZooKeeper is untrusted. It must never become markup.

use std::fs;
use std::path::Path;

const FORBIDDEN: [&str; 10] = [
    "inner_html",
    "outer_html",
    "innerHTML",
    "outerHTML",
    "insert_adjacent_html",
    "insertAdjacentHTML",
    "create_contextual_fragment",
    "js_sys::eval",
    "new_no_args",
    "DomParser",
];

fn search(directory: &Path, found: &mut Vec<String>, files: &mut usize) {
    for entry in fs::read_dir(directory).expect("readable folder") {
        let path = entry.expect("readable entry").path();
        if path.is_dir() {
            search(&path, found, files);
            continue;
        }

        let text = fs::read_to_string(&path).expect("text file");
        *files += 1;
        let names = FORBIDDEN.iter().filter(|name| text.contains(**name));
        found.extend(names.map(|name| format!("{}: {name}", path.display())));
    }
}

#[test]
fn text_never_becomes_markup() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut found = Vec::new();
    let mut files = 0;
    for directory in ["src", "editor/src", "../assets/js"] {
        search(&root.join(directory), &mut found, &mut files);
    }
    assert!(files > 50, "found only {files} files");
    assert_eq!(found, Vec::<String>::new());
}
