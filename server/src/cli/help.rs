//! The help pages: groups of commands, examples and colours. The descriptions are the doc comments
//! of commands and flags.

mod examples;

use clap::builder::Styles;
use clap::error::ErrorKind;
use clap::{Arg, Command};

use self::examples::examples;
use super::print;
use super::terminal::{Stream, Tone, pad};

const GROUPS: [(&str, &[&str]); 7] = [
    (
        "Run the console",
        &["serve", "open", "demo", "demo-clients"],
    ),
    (
        "Find out what is wrong",
        &[
            "problems",
            "locks",
            "who",
            "history",
            "contention",
            "queues",
            "backlog",
            "items",
            "applications",
            "ensemble",
            "log",
        ],
    ),
    (
        "Read znodes",
        &["ls", "tree", "get", "stat", "watch", "diff", "export"],
    ),
    (
        "Make changes, through a running console",
        &[
            "create",
            "set",
            "rm",
            "copy",
            "import",
            "release",
            "requeue",
            "dead-letter",
            "undo",
            "mute",
            "unmute",
            "mark-fault",
            "settings",
        ],
    ),
    ("Give access", &["link", "invite", "hash-password"]),
    (
        "Administer the console",
        &[
            "config",
            "check-config",
            "remove-cluster",
            "test-alert",
            "audit",
        ],
    ),
    ("Set up the shell", &["completions"]),
];

/// The flags that the help lists under a separate heading, in every command that has `--url`.
const CONNECTION_FLAGS: [&str; 9] = [
    "url",
    "token-file",
    "zookeeper",
    "user",
    "password-file",
    "scheme",
    "allow-unencrypted-password",
    "config",
    "cluster",
];

const NAME_WIDTH: usize = 16;
const USAGE: &str = "{usage-heading} {usage}";

const STYLES: Styles = Styles::plain()
    .header(Tone::Heading.style())
    .usage(Tone::Heading.style())
    .literal(Tone::Name.style())
    .error(Tone::Bad.style())
    .valid(Tone::Good.style())
    .invalid(Tone::Warning.style());

/// Adds the examples and the headings for groups of flags to a command. The man pages use these
/// too.
pub(crate) fn with_examples(command: Command) -> Command {
    let examples = examples(command.get_name()).iter().map(|(purpose, line)| {
        let comment = Tone::Muted.paint(format_args!("# {purpose}"));
        format!("\n  {comment}\n  {line}")
    });
    let section = Tone::Heading.paint("Examples:") + &examples.collect::<String>();

    let is_client = command
        .get_arguments()
        .any(|flag| flag.get_long() == Some("url"));
    let add_heading = |flag: Arg| match flag.get_long() {
        Some(name) if is_client && CONNECTION_FLAGS.contains(&name) => {
            flag.help_heading("Connection")
        }
        _ => flag,
    };

    command
        .after_help(section)
        .mut_args(add_heading)
        .mut_subcommands(with_examples)
}

/// Adds the complete help to the program. Clap cannot group commands, so the main page uses a
/// custom template.
pub(crate) fn with_pages(program: Command) -> Command {
    let groups: String = GROUPS
        .iter()
        .map(|(title, names)| group(&program, title, names))
        .collect();
    let options = Tone::Heading.paint("Options, to serve the console without a command:");
    let template = format!(
        "{{about}}\n\n{USAGE}\n\n{groups}{options}\n{{options}}{{after-help}}\n\n\
         `zooscope COMMAND --help` has the options and examples of a command."
    );

    with_examples(program)
        .bin_name("zooscope")
        .styles(STYLES)
        .help_template(template)
        .mut_subcommands(with_details)
}

fn group(program: &Command, title: &str, names: &[&str]) -> String {
    let line = |name: &&str| {
        let summary = program.find_subcommand(name)?.get_about()?;
        let name = pad(&Tone::Name.paint(name), NAME_WIDTH);
        Some(format!("  {name}{summary}\n"))
    };

    let lines: String = names.iter().filter_map(line).collect();
    format!(
        "{}\n{lines}\n",
        Tone::Heading.paint(format_args!("{title}:"))
    )
}

/// Makes `-h` and `--help` print the same page, with the command's whole doc comment. Otherwise
/// `--help` would use clap's long layout, which gives each flag three lines.
fn with_details(command: Command) -> Command {
    let command = command.mut_subcommands(with_details);
    let Some(details) = command.get_long_about() else {
        return command;
    };

    let template = format!("{details}\n\n{USAGE}\n\n{{all-args}}{{after-help}}");
    command.long_about(None).help_template(template)
}

/// Prints the help, the version or the usage error that clap has returned, and exits. The text is
/// wrapped here, because clap itself does not wrap lines.
pub(crate) fn exit(stop: &clap::Error) -> ! {
    let text = stop.render().ansi().to_string();

    match stop.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
            print(Stream::Output.wrap(&text)).ok();
        }
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            note!("{}", Stream::Error.wrap(text.trim_end()));
        }
        _ => note!("{}", text.trim_end()),
    }
    std::process::exit(stop.exit_code())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::super::terminal::{STANDARD_WIDTH, unpainted, width, wrap};
    use super::*;
    use crate::program::Cli;

    fn parse(words: &[&str]) -> Result<clap::ArgMatches, clap::Error> {
        with_pages(Cli::command()).try_get_matches_from(words)
    }

    /// Returns the words that invoke each visible command, such as `zooscope audit verify`.
    fn commands(command: &Command) -> Vec<Vec<&str>> {
        let name = vec![command.get_name()];
        let visible = command.get_subcommands().filter(|sub| !sub.is_hide_set());
        let below = visible.flat_map(commands);

        let below = below.map(|words| [name.clone(), words].concat());
        std::iter::once(name.clone()).chain(below).collect()
    }

    /// The words that a shell passes to the program.
    fn shell_words(line: &str) -> Vec<&str> {
        let words = line.split('\'').enumerate().flat_map(|(index, part)| {
            let is_quoted = index % 2 == 1;
            match is_quoted {
                true => vec![part],
                false => part.split_whitespace().collect(),
            }
        });

        words
            .skip_while(|word| *word != "zooscope")
            .take_while(|word| !["|", "<", ">"].contains(word))
            .collect()
    }

    #[test]
    fn each_command_is_in_one_group() {
        let program = Cli::command();
        let commands = commands(&program);
        let top = commands.iter().filter(|words| words.len() == 2);
        let mut names: Vec<&str> = top.map(|words| words[1]).collect();
        let mut grouped = GROUPS.map(|(_, names)| names).concat();

        names.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, names);
    }

    #[test]
    fn each_command_has_examples_that_parse() {
        for command in commands(&Cli::command()) {
            let examples = examples(command.last().unwrap());
            assert!(!examples.is_empty(), "{command:?}");

            for (_, line) in examples {
                let words = shell_words(line);
                assert!(words.starts_with(&command), "{line}");
                if let Err(error) = parse(&words) {
                    panic!("{line}: {error}");
                }
            }
        }
    }

    #[test]
    fn pages_fit_without_breaking_an_example() {
        for command in commands(&Cli::command()) {
            for flag in ["-h", "--help"] {
                let stop = parse(&[&command[..], &[flag]].concat()).unwrap_err();
                assert_eq!(stop.kind(), ErrorKind::DisplayHelp);
                let page = unpainted(&wrap(&stop.render().ansi().to_string(), STANDARD_WIDTH));

                for line in page.lines() {
                    assert!(width(line) <= STANDARD_WIDTH, "{command:?}: {line}");
                }
                for (purpose, line) in examples(command.last().unwrap()) {
                    let example = format!("  # {purpose}\n  {line}\n");
                    assert!(page.contains(&example), "{example} in {page}");
                }
            }
        }
    }

    #[test]
    fn first_page_has_one_line_for_each_command() {
        let program = Cli::command();

        for (title, names) in GROUPS {
            for line in group(&program, title, names).lines() {
                assert!(width(line) <= STANDARD_WIDTH, "{line}");
            }
        }
    }

    #[test]
    fn short_help_has_the_details() {
        let page = parse(&["zooscope", "export", "-h"])
            .unwrap_err()
            .to_string();
        assert!(page.contains("Exits with 4"), "{page}");
    }
}
