//! No modules of a crate import each other in a circle, except a module and its own children.
//!
//! A module imports its sibling if any path inside it leads to anything inside the sibling. Paths
//! are read from the tokens, so those in macros count too. Comments and code under `#[cfg(test)]`
//! don't.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;
use std::sync::LazyLock;

use harness::requirements::package_file;
use regex::Regex;

/// The segments of a Rust path. The path of a module starts below the root of its crate.
type Names = Vec<String>;

/// For each module, the siblings that it imports.
type Graph = BTreeMap<Names, BTreeSet<Names>>;

const DEFINING_KEYWORDS: [&str; 7] = ["const", "enum", "fn", "static", "struct", "trait", "type"];

#[derive(Debug, PartialEq)]
enum Token {
    Word(String),
    /// `::`
    Separator,
    Punct(char),
    Literal,
    /// A group in brackets, with its opening bracket.
    Group(char, Vec<Self>),
}

#[derive(Default)]
struct Module {
    /// All paths in the module's code, as they are written.
    paths: Vec<Names>,
    /// The module's `use` declarations, by the name that they bind.
    imports: BTreeMap<String, Names>,
    /// The last segment of each import that ends with `*`.
    globs: Names,
    items: BTreeSet<String>,
}

#[derive(Default)]
struct Crate(BTreeMap<Names, Module>);

/// Splits Rust code into tokens. `proc-macro2` could do this, but as a dependency of the tests it
/// makes Cargo build all macros and their users a second time.
fn tokenize(code: &str) -> Vec<Token> {
    // The patterns match, in this order: a comment, a raw string, a string or a character, and a
    // word, `::` or any other single character.
    static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
        let tokens = [
            r"//[^\n]*",
            r###"b?r##".*?"##|b?r#".*?"#|b?r"[^"]*""###,
            r#""(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])'"#,
            r"\w+|::|\S",
        ];
        Regex::new(&format!("(?s){}", tokens.join("|"))).unwrap()
    });

    let mut tokens = Vec::new();
    // For each open bracket, this stack has the bracket and the tokens that came before it.
    let mut outer = Vec::new();
    for text in TOKEN.find_iter(code).map(|token| token.as_str()) {
        let first = text.chars().next().unwrap();
        let token = match first {
            _ if text.starts_with("//") => continue,
            _ if text.len() > 1 && text.ends_with(['"', '\'', '#']) => Token::Literal,
            _ if text == "::" => Token::Separator,
            '(' | '[' | '{' => {
                outer.push((first, std::mem::take(&mut tokens)));
                continue;
            }
            ')' | ']' | '}' => {
                let (bracket, before) = outer.pop().expect("a bracket was not opened");
                Token::Group(bracket, std::mem::replace(&mut tokens, before))
            }
            _ if first.is_alphanumeric() || first == '_' => Token::Word(text.to_owned()),
            _ => Token::Punct(first),
        };
        tokens.push(token);
    }

    assert!(outer.is_empty(), "a bracket was not closed");
    tokens
}

fn read_tokens(file: &Path) -> Vec<Token> {
    let text = std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{file:?}: {error}"));
    tokenize(&text)
}

fn is_word(token: &Token, expected: &str) -> bool {
    matches!(token, Token::Word(word) if word == expected)
}

/// Whether an attribute is `cfg(test)` or `cfg(all(test, …))`.
fn is_for_tests(attribute: &[Token]) -> bool {
    match attribute {
        [name, Token::Group(_, condition)] if is_word(name, "cfg") => match &condition[..] {
            [all, Token::Group(_, parts)] if is_word(all, "all") => is_word(&parts[0], "test"),
            [only] => is_word(only, "test"),
            _ => false,
        },
        _ => false,
    }
}

/// Reads a path or the tree of a `use`, and returns the tokens after it. Each path is reported
/// together with the name that it would bind.
fn read_paths<'a>(
    mut tokens: &'a [Token],
    mut path: Names,
    found: &mut Vec<(String, Names)>,
) -> &'a [Token] {
    loop {
        match tokens {
            [Token::Group('{', branches), rest @ ..] => {
                for branch in branches.split(|token| *token == Token::Punct(',')) {
                    if !branch.is_empty() {
                        read_paths(branch, path.clone(), found);
                    }
                }
                return rest;
            }
            [Token::Punct('*'), rest @ ..] => {
                found.push(("*".to_owned(), path));
                return rest;
            }
            [Token::Word(word), rest @ ..] => {
                if word != "self" || path.is_empty() {
                    path.push(word.clone());
                }
                tokens = rest;
            }
            _ => break,
        }

        let [Token::Separator, rest @ ..] = tokens else {
            break;
        };
        tokens = rest;
    }

    let name = match tokens {
        [keyword, Token::Word(alias), ..] if is_word(keyword, "as") => Some(alias),
        _ => path.last(),
    };
    found.extend(name.cloned().map(|name| (name, path.clone())));
    tokens
}

fn child(module: &[String], name: &str) -> Names {
    [module, &[name.to_owned()]].concat()
}

impl Crate {
    /// Collects the paths and imports of the module `name`. `folder` contains the files of its
    /// child modules. `is_top` is false inside a function, a type or any other brackets.
    fn scan(&mut self, mut tokens: &[Token], name: &[String], folder: &Path, is_top: bool) {
        loop {
            let module = self.0.entry(name.to_vec()).or_default();
            let mut found = Vec::new();

            tokens = match tokens {
                [] => return,
                [Token::Punct('#'), Token::Group(_, attribute), rest @ ..]
                    if is_for_tests(attribute) =>
                {
                    // Skip the item for tests. It ends with its first semicolon or block.
                    let is_end =
                        |token: &Token| matches!(token, Token::Punct(';') | Token::Group('{', _));
                    let end = rest.iter().position(is_end);
                    &rest[end.map_or(rest.len(), |end| end + 1)..]
                }
                [keyword, Token::Word(inner), body, rest @ ..] if is_word(keyword, "mod") => {
                    let (name, folder) = (child(name, inner), folder.join(inner));
                    match body {
                        Token::Group(_, body) => self.scan(body, &name, &folder, true),
                        _ => self.scan(
                            &read_tokens(&folder.with_extension("rs")),
                            &name,
                            &folder,
                            true,
                        ),
                    }
                    rest
                }
                [keyword, rest @ ..] if is_word(keyword, "use") => {
                    let rest = read_paths(rest, Names::new(), &mut found);
                    for (bound, path) in found {
                        module.add_import(bound, path);
                    }
                    rest
                }
                [Token::Word(_), Token::Separator, ..] => {
                    let rest = read_paths(tokens, Names::new(), &mut found);
                    module.paths.extend(found.into_iter().map(|(_, path)| path));
                    rest
                }
                [Token::Group(_, inner), rest @ ..] => {
                    self.scan(inner, name, folder, false);
                    rest
                }
                [Token::Word(keyword), Token::Word(item), ..]
                    if is_top && DEFINING_KEYWORDS.contains(&keyword.as_str()) =>
                {
                    module.items.insert(item.clone());
                    &tokens[1..]
                }
                [_, rest @ ..] => rest,
            };
        }
    }

    /// Returns the module that `path` leads to, starting from `module`. `user` is the module that
    /// contains the path. Re-exports in `user` and its ancestors are followed, because they would
    /// otherwise hide which sibling is meant.
    fn resolve(&self, user: &[String], mut module: Names, path: &[String], depth: u32) -> Names {
        // Without a limit, `use name::name` would be followed for ever.
        const MAX_DEPTH: u32 = 8;

        for (index, segment) in path.iter().enumerate() {
            match segment.as_str() {
                "crate" => module.clear(),
                "super" => drop(module.pop()),
                "self" => {}
                _ if self.0.contains_key(&child(&module, segment)) => module.push(segment.clone()),
                _ if !user.starts_with(&module) => break,
                _ => {
                    let Module { imports, globs, .. } = &self.0[&module];
                    if let Some(import) = imports.get(segment)
                        && depth < MAX_DEPTH
                    {
                        let path = [import, &path[index + 1..]].concat();
                        return self.resolve(user, module, &path, depth + 1);
                    }

                    // Otherwise the name may come from a child module, through `use child::*`.
                    let mut children = globs.iter().map(|glob| child(&module, glob));
                    let has_name =
                        |name: &Names| self.0.get(name).is_some_and(|child| child.has(segment));
                    return children.find(has_name).unwrap_or_else(|| module.clone());
                }
            }
        }
        module
    }

    fn graph(&self) -> Graph {
        let mut graph = Graph::new();
        for (user, module) in &self.0 {
            for path in &module.paths {
                let used = self.resolve(user, user.clone(), path, 0);
                // The first segment in which the two paths differ names the two siblings. There is
                // none if one module contains the other.
                if let Some(level) = user.iter().zip(&used).position(|(one, other)| one != other) {
                    let siblings = graph.entry(user[..=level].to_vec()).or_default();
                    siblings.insert(used[..=level].to_vec());
                }
            }
        }
        graph
    }
}

impl Module {
    fn add_import(&mut self, name: String, path: Names) {
        if name == "*" {
            self.globs.extend(path.last().cloned());
        } else if path != [name.as_str()] {
            self.imports.insert(name, path.clone());
        }
        self.paths.push(path);
    }

    fn has(&self, name: &str) -> bool {
        self.items.contains(name) || self.imports.contains_key(name)
    }
}

/// The shortest way from a module back to itself, such as `a -> b -> a`.
fn circle_through(graph: &Graph, start: &Names) -> Option<String> {
    let mut seen = BTreeSet::new();
    let mut ways = VecDeque::from([(start, start.join("::"))]);

    while let Some((last, way)) = ways.pop_front() {
        for next in graph.get(last).into_iter().flatten() {
            let way = format!("{way} -> {}", next.join("::"));
            if next == start {
                return Some(way);
            }
            if seen.insert(next) {
                ways.push_back((next, way));
            }
        }
    }
    None
}

/// Returns one import circle for each module that is part of any.
fn circles(root: &[Token], folder: &Path) -> Vec<String> {
    let mut modules = Crate::default();
    modules.scan(root, &[], folder, true);

    let graph = modules.graph();
    let circles = graph.keys().map(|module| circle_through(&graph, module));
    circles.flatten().collect()
}

#[test]
fn no_crate_has_an_import_circle() {
    let repository = package_file("..");
    let folders = [
        "server/src",
        "frontend/src",
        "frontend/bundle/src",
        "tests/harness",
    ];
    let mut folders = Vec::from(folders.map(|folder| repository.join(folder)));
    let crates = repository.join("server/crates").read_dir().unwrap();
    folders.extend(crates.map(|entry| entry.unwrap().path().join("src")));

    let mut found = Vec::new();
    for folder in folders {
        let roots = ["lib.rs", "main.rs"].map(|name| folder.join(name));
        assert!(roots.iter().any(|root| root.exists()), "{folder:?}");

        for root in roots.iter().filter(|root| root.exists()) {
            for circle in circles(&read_tokens(root), &folder) {
                found.push(format!("{}: {circle}", root.display()));
            }
        }
    }
    assert!(found.is_empty(), "import circles:\n{}", found.join("\n"));
}

#[test]
fn circles_are_found_only_between_siblings() {
    let circles_of = |code: &str| circles(&tokenize(code), Path::new(""));

    for code in [
        "mod a { use crate::b::{B, C}; } mod b { mod inner { use crate::a; } }",
        "mod a { fn f() { print!(\"{}\", super::b::B); } } mod b { use crate::{a::A as X}; }",
        "pub use b::B; mod a { use crate::B; } mod b { use crate::a::A; }",
        "pub use self::b::*; mod a { use crate::B; } mod b { pub struct B(crate::a::A); }",
    ] {
        assert_eq!(circles_of(code), ["a -> b -> a", "b -> a -> b"], "{code}");
    }

    for code in [
        "mod a { use crate::b::B; } mod b { const A: &str = \"crate::a::A }\"; } // crate::a::A",
        "mod a { use inner::B; mod inner { use super::A; } }",
        "mod a { use crate::b::B; } mod b { #[cfg(test)] mod tests { use crate::a::A; } }",
    ] {
        assert!(circles_of(code).is_empty(), "{code}");
    }
}
