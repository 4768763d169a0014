//! `zooscope hash-password`.

use std::io::{BufRead as _, IsTerminal as _};

use zooscope_host::secret::{PADDING_WARNING, Secret};
use zooscope_host::text::TextReader;

use crate::access::password::Phc;

pub(super) fn hash_password() -> Result<Phc, String> {
    let password = if std::io::stdin().is_terminal() {
        rpassword::prompt_password("Password: ").and_then(|password| {
            let repeated = rpassword::prompt_password("Repeat: ")?;
            let differ = || std::io::Error::other("the passwords differ");
            (password == repeated)
                .then_some(password)
                .ok_or_else(differ)
        })
    } else {
        let mut line = String::new();
        TextReader::new(std::io::stdin().lock())
            .read_line(&mut line)
            .map(|_| line.trim_end_matches(['\n', '\r']).to_owned())
    };

    let password = Secret::new(password.map_err(|error| error.to_string())?);
    if password.is_padded() {
        tracing::warn!("the password {PADDING_WARNING}");
    }
    Phc::hash(password.expose())
}
