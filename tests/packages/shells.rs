//! The commands that the console prints mean the same in each shell.

use harness::requirements::require_program;
use zooscope_protocol::text::escape::quote_for_shell;

#[test]
fn shells_read_quoted_words_unchanged() {
    let words = [
        "/app/a-1.x",
        "",
        "/a b",
        r"/a\\b",
        r"/a\",
        r"/it\'s",
        "/$HOME/*/{a,b}",
        "~",
    ];
    let command = format!("printf '<%s>' {}", words.map(quote_for_shell).join(" "));
    let expected = words.map(|word| format!("<{word}>")).concat();

    for shell in ["sh", "bash", "fish"] {
        let mut process = harness::command(require_program(shell));
        let output = process.args(["-c", &command]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{shell}");
    }
}
