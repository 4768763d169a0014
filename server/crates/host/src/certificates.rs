//! Reads certificates and private keys from PEM files and PKCS #12 stores. The format is recognised
//! by the content, because Java may write PKCS #12 into a file called `.jks`. For a file in any
//! other format, the error contains the command that converts it.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use p12_keystore::error::Error as Pkcs12Error;
use p12_keystore::{CertificateBag, KeyStore, KeyStoreEntry, Pkcs12Archive, Pkcs12ImportPolicy};
use p256::pkcs8::{DecodePrivateKey as _, EncodePrivateKey as _};
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::pki_types::pem::{self, PemObject as _};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use zeroize::Zeroizing;

use crate::secret::{PADDING_WARNING, Secret, check_private, unreadable};
use crate::{private, shell_word, text};

/// The size limit for a file. For comparison, Java's own truststore has about 200 KiB.
const MAX_FILE_BYTES: u64 = 4 * 1024 * 1024;

/// A file with certificates, and perhaps keys. The store and its password file are read again on
/// each use, so they can be renewed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Store {
    pub path: PathBuf,
    /// The file with the store's password, which must meet the rules of [`Secret::from_file`].
    /// Without this file, the password is empty.
    pub password_file: Option<PathBuf>,
}

/// Why a [`Store`] cannot be used: the setting to correct, and advice for the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoreError {
    File(String),
    Password(String),
    Alias(String),
}

/// A private key with its certificate chain. The key's own certificate comes first, followed by its
/// issuers.
#[derive(Debug)]
pub struct Identity {
    pub chain: Vec<CertificateDer<'static>>,
    pub key: PrivateKeyDer<'static>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    Pkcs12,
    /// One of Java's own formats, with the name that `keytool` uses for it. No well-maintained
    /// crate reads these formats.
    Java(&'static str),
    /// A single certificate or key in binary form.
    Der,
    /// A PEM file. A file in an unknown format is treated as PEM too.
    Pem,
}

/// The part of a store that must be copied when the store is converted to a PEM file.
#[derive(Debug, Clone, Copy)]
enum Part {
    Certificates,
    Key,
    Both,
}

impl Format {
    fn of(bytes: &[u8]) -> Self {
        /// The first field of a PKCS #12 store. A certificate in DER starts with a sequence
        /// instead.
        const VERSION_3: &[u8] = b"\x02\x01\x03";

        match bytes {
            [0xfe, 0xed, 0xfe, 0xed, ..] => Self::Java("JKS"),
            [0xce, 0xce, 0xce, 0xce, ..] => Self::Java("JCEKS"),
            [0x30, length, rest @ ..] => {
                // `0x30` begins a DER sequence. A length byte above `0x80` says how many more bytes
                // the length has. The first field follows those.
                let length_bytes = usize::from(length.saturating_sub(0x80));
                match rest.get(length_bytes..) {
                    Some(fields) if fields.starts_with(VERSION_3) => Self::Pkcs12,
                    // A key begins with an integer, and a certificate with a long sequence. A text
                    // that begins with the digit 0 has neither.
                    Some([0x02, ..]) => Self::Der,
                    Some([0x30, ..]) if length_bytes > 0 => Self::Der,
                    _ => Self::Pem,
                }
            }
            _ => Self::Pem,
        }
    }
}

impl Store {
    /// Returns a store that has no password.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self {
            path: path.into(),
            password_file: None,
        }
    }

    /// Reads the certificates to trust. For a PEM file or a store without keys, these are all its
    /// certificates. For a store with keys, it follows Java and trusts only the keys' own
    /// certificates and the certificates that are marked as trusted.
    ///
    /// # Errors
    /// If the file is unreadable or has no certificate, or the password is wrong.
    pub fn read_trusted(&self) -> Result<Vec<CertificateDer<'static>>, StoreError> {
        let bytes = read(&self.path).map_err(StoreError::File)?;
        match Format::of(&bytes) {
            Format::Pkcs12 => {}
            Format::Java(format) => return Err(self.java_error(format)),
            Format::Der => return Err(StoreError::File(self.der_error(Part::Certificates))),
            Format::Pem if self.password_file.is_some() => {
                let why = format!("{} is no store, and needs no password", self.name());
                return Err(StoreError::Password(why));
            }
            Format::Pem => {
                let pem = decode_pem(&bytes);
                return parse_certificates(&self.path, &pem).map_err(StoreError::File);
            }
        }

        let archive = Pkcs12Archive::from_pkcs12(&bytes, self.password()?.expose())
            .map_err(|error| self.pkcs12_error(&error, Part::Certificates))?;
        // A certificate with a `local_key_id` belongs to one of the store's keys.
        let is_trusted = |bag: &&CertificateBag| {
            bag.trusted || bag.local_key_id.is_some() || archive.keys.is_empty()
        };
        let trusted = archive.certs.iter().filter(is_trusted);
        let certificates: Vec<_> = trusted.map(|bag| certificate(&bag.cert)).collect();

        if certificates.is_empty() {
            let why = format!("{} contains no trusted certificate", self.name());
            return Err(StoreError::File(why));
        }
        Ok(certificates)
    }

    /// Reads the key with this alias, ignoring case. Without an alias, it reads the store's only
    /// key.
    ///
    /// # Errors
    /// If other users can read the file, the file is not a readable store, the password is wrong,
    /// or the key is missing or ambiguous.
    pub fn read_identity(&self, alias: Option<&str>) -> Result<Identity, StoreError> {
        check_private(&self.path).map_err(StoreError::File)?;
        let bytes = read(&self.path).map_err(StoreError::File)?;
        match Format::of(&bytes) {
            Format::Pkcs12 => {}
            Format::Java(format) => return Err(self.java_error(format)),
            Format::Der | Format::Pem => {
                return Err(StoreError::File(format!(
                    "{} is not a PKCS #12 store; name PEM files in `certificate` and `key`",
                    self.name()
                )));
            }
        }

        let password = self.password()?;
        let store = KeyStore::from_pkcs12(&bytes, password.expose(), Pkcs12ImportPolicy::Strict)
            .map_err(|error| self.pkcs12_error(&error, Part::Both))?;
        let keys: Vec<_> = store
            .entries()
            .filter_map(|(name, entry)| match entry {
                KeyStoreEntry::PrivateKeyChain(chain) => Some((name, chain)),
                KeyStoreEntry::Certificate(_) | KeyStoreEntry::Secret(_) => None,
            })
            .collect();

        let mut chosen = keys.iter().filter(|(name, _)| {
            alias.is_none_or(|alias| alias.to_lowercase() == name.to_lowercase())
        });
        let (Some((_, chain)), None) = (chosen.next(), chosen.next()) else {
            let names: Vec<&str> = keys.iter().map(|(name, _)| name.as_str()).collect();
            return Err(self.choice_error(&names));
        };

        Ok(Identity {
            chain: chain.certs().iter().map(certificate).collect(),
            key: with_public_key(PrivateKeyDer::Pkcs8(chain.key().as_der().to_vec().into())),
        })
    }

    fn password(&self) -> Result<Secret, StoreError> {
        match &self.password_file {
            Some(path) => Secret::from_file(path).map_err(StoreError::Password),
            None => Ok(Secret::new(String::new())),
        }
    }

    fn name(&self) -> String {
        format!("`{}`", self.path.display())
    }

    fn choice_error(&self, aliases: &[&str]) -> StoreError {
        let name = self.name();
        if aliases.is_empty() {
            return StoreError::File(format!(
                "{name} contains no private key with a certificate; a truststore belongs in `ca`"
            ));
        }

        let quote = |alias: &&str| format!("`{}`", alias.escape_debug());
        let aliases: Vec<String> = aliases.iter().map(quote).collect();
        StoreError::Alias(format!(
            "must name one of the keys in {name}: {}",
            aliases.join(", ")
        ))
    }

    fn java_error(&self, format: &str) -> StoreError {
        let (command, copy) = self.keytool_command(format);
        StoreError::File(format!(
            "{} is a {format} store, which the console cannot read; convert it to PKCS #12 with `{command}`, and use {} with its password",
            self.name(),
            copy.name()
        ))
    }

    fn der_error(&self, part: Part) -> String {
        let (command, copy) = match part {
            Part::Certificates => self.rewrite_command("x509 -inform DER", ".crt"),
            Part::Key | Part::Both => self.rewrite_command("pkey -inform DER", ".key"),
        };
        format!(
            "{} is in the binary format DER, but must be a PEM file; convert it with `{command}`, and use {}",
            self.name(),
            copy.name()
        )
    }

    fn pkcs12_error(&self, error: &Pkcs12Error, part: Part) -> StoreError {
        let name = self.name();
        let is_undecrypted = matches!(error, Pkcs12Error::Pkcs5Error(_) | Pkcs12Error::UnpadError);
        let is_password_wrong = matches!(error, Pkcs12Error::MacError(_));

        if self.password_file.is_none() && (is_password_wrong || is_undecrypted) {
            return StoreError::Password(format!(
                "is missing, but {name} has a password; write it into a file (chmod 600)"
            ));
        }
        if is_password_wrong {
            let mut why = format!("the password of {name} is wrong");
            if self.password().is_ok_and(|password| password.is_padded()) {
                why += &format!("; it {PADDING_WARNING}");
            }
            return StoreError::Password(why);
        }
        if is_undecrypted {
            return StoreError::Password(format!(
                "the password does not decrypt {name}; the store and its keys must have the same one, as in ZooKeeper's own clients"
            ));
        }

        let (command, copy) = self.openssl_command(part);
        let keys = match part {
            Part::Both => "as `certificate` and `key`",
            Part::Certificates | Part::Key => "without a password",
        };
        StoreError::File(format!(
            "the console cannot read the PKCS #12 store {name} ({error}); convert it with `{command}`, and use {} {keys}",
            copy.name()
        ))
    }

    /// Returns the `keytool` command that converts this store to PKCS #12, and the store that it
    /// creates. Everything in the new store has the store's password. `keytool` prompts for any
    /// password that it lacks.
    fn keytool_command(&self, format: &str) -> (String, Self) {
        let copy = self.with_suffix(".p12");
        let mut command = format!(
            "keytool -importkeystore -srckeystore {} -srcstoretype {format} -destkeystore {} -deststoretype PKCS12",
            word(&self.path),
            word(&copy.path)
        );

        if let Some(file) = self.password_file.as_deref().map(word) {
            command += &format!(" -srcstorepass:file {file} -deststorepass:file {file}");
        }
        let repair = private::repair_command(&copy.path);
        (format!("{command} && {repair}"), copy)
    }

    /// Returns the command that converts this store to a PEM file that only its owner can read, and
    /// the file that it creates. The command needs OpenSSL 3.
    fn openssl_command(&self, part: Part) -> (String, Self) {
        let (flags, suffix) = match part {
            Part::Certificates => ("-nokeys", ".crt"),
            Part::Key => ("-nocerts -nodes", ".key"),
            Part::Both => ("-nodes", ".pem"),
        };
        let (mut command, copy) = self.rewrite_command(&format!("pkcs12 -legacy {flags}"), suffix);

        if let Some(file) = self.password_file.as_deref().map(word) {
            command += &format!(" -passin file:{file}");
        }
        (command, copy)
    }

    /// Returns the `openssl` command with these arguments that reads this file and writes a copy,
    /// and that copy.
    fn rewrite_command(&self, arguments: &str, suffix: &str) -> (String, Self) {
        let copy = self.with_suffix(suffix);
        let (from, to) = (word(&self.path), word(&copy.path));
        (format!("openssl {arguments} -in {from} -out {to}"), copy)
    }

    /// Returns a store whose file name has the suffix appended. Replacing the extension instead
    /// could give the name of this store itself, or of another file that would be overwritten.
    fn with_suffix(&self, suffix: &str) -> Self {
        let mut path = self.path.clone().into_os_string();
        path.push(suffix);
        Self {
            path: path.into(),
            password_file: self.password_file.clone(),
        }
    }
}

/// Returns whether the file is a key store of any format, or `false` if it is unreadable.
pub fn is_store(path: &Path) -> bool {
    read(path).is_ok_and(|bytes| matches!(Format::of(&bytes), Format::Pkcs12 | Format::Java(_)))
}

/// Reads the certificates of a PEM file, in their order.
///
/// # Errors
/// If the file is unreadable, invalid or has no certificate.
pub fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    parse_certificates(path, &read_pem(path, Part::Certificates)?)
}

/// Reads the certificates in `SSL_CERT_FILE`, which replace the system's certificates for HTTPS.
/// Invalid certificates are skipped.
///
/// Returns `None` on Linux, the only system on which `rustls-platform-verifier` reads that file
/// itself. Also returns `None` if the variable is not set, or, after logging a warning, if the file
/// is unusable.
pub fn read_ssl_cert_file() -> Option<Vec<CertificateDer<'static>>> {
    if cfg!(target_os = "linux") {
        return None;
    }

    let path = std::env::var_os("SSL_CERT_FILE").filter(|path| !path.is_empty())?;
    let mut certificates = read_certificates(Path::new(&path))
        .inspect_err(|error| tracing::warn!(%error, "SSL_CERT_FILE is ignored"))
        .ok()?;

    certificates.retain(|certificate| RootCertStore::empty().add(certificate.clone()).is_ok());
    Some(certificates)
}

/// Reads the first key of a PEM file.
///
/// # Errors
/// If the file is unreadable, accessible to others or has no key that can be read without a
/// password.
pub fn read_private_key(path: &Path) -> Result<PrivateKeyDer<'static>, String> {
    check_private(path)?;
    let pem = read_pem(path, Part::Key)?;

    PrivateKeyDer::from_pem_slice(pem.as_bytes())
        .map(with_public_key)
        .map_err(|error| {
            // OpenSSL's traditional format marks an encrypted key with a header, not in its label.
            let markers = ["BEGIN ENCRYPTED PRIVATE KEY", "Proc-Type: 4,ENCRYPTED"];
            if !markers.iter().any(|marker| pem.contains(marker)) {
                return pem_error(path, &pem, "private key", &error);
            }

            let (command, copy) = Store::new(path).rewrite_command("pkey", ".key");
            format!(
                "`{}`: the private key is encrypted; decrypt it with `{command}`, and use {}",
                path.display(),
                copy.name()
            )
        })
}

/// Adds the public half to an EC key that lacks it. Java writes such keys, and `ring` refuses them.
/// Other keys are returned unchanged.
fn with_public_key(key: PrivateKeyDer<'static>) -> PrivateKeyDer<'static> {
    let der = key.secret_der();
    let completed = p256::SecretKey::from_pkcs8_der(der)
        .and_then(|key| key.to_pkcs8_der())
        .or_else(|_| p384::SecretKey::from_pkcs8_der(der)?.to_pkcs8_der());

    match completed {
        Ok(document) => PrivateKeyDer::Pkcs8(document.as_bytes().to_vec().into()),
        Err(_) => key,
    }
}

fn read_pem(path: &Path, part: Part) -> Result<Zeroizing<String>, String> {
    let bytes = read(path)?;
    let store = Store::new(path);

    let (command, copy) = match Format::of(&bytes) {
        Format::Pem => return Ok(decode_pem(&bytes)),
        Format::Der => return Err(store.der_error(part)),
        Format::Pkcs12 => store.openssl_command(part),
        Format::Java(format) => {
            let (first, pkcs12) = store.keytool_command(format);
            let (second, copy) = pkcs12.openssl_command(part);
            (format!("{first} && {second}"), copy)
        }
    };
    Err(format!(
        "{} is a store, but must be a PEM file; convert it with `{command}`, and use {}",
        store.name(),
        copy.name()
    ))
}

fn decode_pem(bytes: &[u8]) -> Zeroizing<String> {
    // A chain that was joined from several files has the byte order mark of each. The parser would
    // silently skip the certificates behind them.
    let text = Zeroizing::new(text::decode_foreign(bytes));
    Zeroizing::new(text.replace('\u{feff}', ""))
}

fn parse_certificates(path: &Path, pem: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let error = match CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>()
    {
        Ok(certificates) if !certificates.is_empty() => return Ok(certificates),
        Ok(_) => pem::Error::NoItemsFound,
        Err(error) => error,
    };
    Err(pem_error(path, pem, "certificate", &error))
}

/// Says why a PEM file lacks the `wanted` item. The parser's own message can quote a key.
fn pem_error(path: &Path, pem: &str, wanted: &str, error: &pem::Error) -> String {
    let label = pem.lines().find_map(|line| {
        let label = line.trim_end().strip_prefix("-----BEGIN ")?;
        label.strip_suffix("-----").filter(|it| !it.contains('-'))
    });

    let why = match (error, label) {
        (pem::Error::NoItemsFound, Some(label)) => {
            format!("contains no {wanted}; its first section is `{label}`")
        }
        (pem::Error::NoItemsFound, None) => {
            format!("contains no {wanted}, because no line begins with `-----BEGIN`")
        }
        (pem::Error::MissingSectionEnd { .. }, _) => "is cut off before a line `-----END`".into(),
        (pem::Error::IllegalSectionStart { .. }, _) => {
            "has a line `-----BEGIN` that does not end with five hyphens".into()
        }
        _ => "has a section that is not valid base64".into(),
    };
    format!("`{}`: the file {why}", path.display())
}

fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, String> {
    let mut bytes = Zeroizing::new(Vec::new());
    File::open(path)
        .and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes))
        .map_err(|error| unreadable(path, &error))?;

    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(format!("`{}` is too long", path.display()));
    }
    Ok(bytes)
}

fn certificate(stored: &p12_keystore::Certificate) -> CertificateDer<'static> {
    stored.as_der().to_vec().into()
}

fn word(path: &Path) -> String {
    shell_word(&path.to_string_lossy()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn section(label: &str, body: &str) -> String {
        format!("-----BEGIN {label}-----\r\n{body}\r\n-----END {label}-----\r\n")
    }

    fn write(folder: &tempfile::TempDir, content: &[u8]) -> PathBuf {
        let path = folder.path().join("file");
        crate::storage::write_atomic(&path, content).unwrap();
        path
    }

    #[test]
    fn chain_is_complete_however_it_was_saved() {
        let folder = tempfile::tempdir().unwrap();
        let [first, second] = ["AQ==", "Ag=="].map(|body| section("CERTIFICATE", body));
        let joined = format!("\u{feff}{first}\u{feff}{second}");
        let utf16 = joined.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let commented = [b"# Caf\xe9\n", first.as_bytes(), second.as_bytes()].concat();

        for content in [joined.into_bytes(), utf16, commented] {
            let path = write(&folder, &content);
            let expected = [vec![1], vec![2]].map(CertificateDer::from);
            assert_eq!(read_certificates(&path).unwrap(), expected);
            assert_eq!(Store::new(path).read_trusted().unwrap(), expected);
        }
    }

    #[test]
    fn unusable_key_is_refused_with_its_cause() {
        let folder = tempfile::tempdir().unwrap();
        let traditional = "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nc2VjcmV0";
        let key = section("PRIVATE KEY", "c2VjcmV0");

        for (content, cause) in [
            (section("ENCRYPTED PRIVATE KEY", "AQ=="), "is encrypted"),
            (section("EC PRIVATE KEY", traditional), "is encrypted"),
            (section("CERTIFICATE", "AQ=="), "section is `CERTIFICATE`"),
            ("0.\x02\x01\0".into(), "`openssl pkey -inform DER -in "),
            ("c2VjcmV0".into(), "no line begins with `-----BEGIN`"),
            (key[..40].into(), "is cut off"),
            (key.replace("V0", "V0?"), "not valid base64"),
            (key.replacen("\r\n", " ", 1), "five hyphens"),
        ] {
            let error = read_private_key(&write(&folder, content.as_bytes())).unwrap_err();
            assert!(error.contains(cause) && !error.contains("c2Vj"), "{error}");
        }
    }

    #[test]
    fn der_certificate_gets_the_command_that_converts_it() {
        let folder = tempfile::tempdir().unwrap();
        let path = write(&folder, b"\x30\x82\x01\x5a\x30\x82");

        let error = read_certificates(&path).unwrap_err();
        assert!(error.contains("`openssl x509 -inform DER -in "), "{error}");
        assert!(!is_store(&path));
    }

    #[test]
    fn format_is_known_by_the_first_bytes() {
        for (start, format) in [
            (&b"\x30\x82\x03\xc6\x02\x01\x03\x30"[..], Format::Pkcs12),
            (b"\x30\x80\x02\x01\x03\x30", Format::Pkcs12),
            (b"\x30\x65\x02\x01\x03\x30", Format::Pkcs12),
            (b"\xfe\xed\xfe\xed\0\0\0\x02", Format::Java("JKS")),
            (b"\xce\xce\xce\xce\0\0\0\x02", Format::Java("JCEKS")),
            (b"\x30\x82\x01\x5a\x30\x82", Format::Der),
            (b"\x30\x2e\x02\x01\x00\x30", Format::Der),
            (b"000 issuer", Format::Pem),
            (b"\x30\x84", Format::Pem),
            (b"-----BEGIN CERTIFICATE-----", Format::Pem),
            (b"", Format::Pem),
        ] {
            assert_eq!(Format::of(start), format, "{start:x?}");
        }
    }
}
