//! Keystores and truststores as `keytool` and `openssl` write them, and the commands that convert
//! those that the console cannot read.

use std::path::Path;

use harness::console::run_with_config;
use harness::tls_server::CertificateAuthority;
use harness::write_private_file;

const PASSWORD: &str = "store-canary-5c1d";

/// A folder with `ca.pem`, and the file `password` for all its stores.
pub(crate) struct Stores<'a> {
    authority: &'a CertificateAuthority,
    folder: tempfile::TempDir,
}

impl<'a> Stores<'a> {
    pub(crate) fn new(authority: &'a CertificateAuthority) -> Self {
        // The printed commands must quote this name.
        let folder = tempfile::TempDir::with_prefix("my $stores ").unwrap();
        write_private_file(folder.path(), "password", &format!("{PASSWORD}\n"));
        std::fs::copy(authority.file(), folder.path().join("ca.pem")).unwrap();
        Self { authority, folder }
    }

    /// Writes `NAME.p12` with OpenSSL: a key called `name`, its certificate, and that of the
    /// authority.
    pub(crate) fn export(&self, name: &str, flags: &str) {
        let pem = self.authority.issue_certificate(name).combined;
        self.run(&format!(
            "openssl pkcs12 -export -in '{}' -certfile ca.pem -name {name} -out {name}.p12 -passout file:password {flags}",
            pem.display()
        ));
    }

    /// Adds the key of `NAME.p12` to a store with `keytool`.
    pub(crate) fn import_key(&self, name: &str, store: &str, flags: &str) {
        self.run(&format!(
            "keytool -importkeystore -srckeystore {name}.p12 -srcstorepass:file password -destkeystore {store} \
             -deststorepass:file password {flags} && chmod 600 {store}"
        ));
    }

    /// Adds the authority to a store with `keytool`.
    pub(crate) fn import_authority(&self, store: &str, flags: &str) {
        self.run(&format!(
            "keytool -importcert -noprompt -file ca.pem -keystore {store} -storepass:file password {flags}"
        ));
    }

    /// Returns a configuration line that names a file in the folder, such as `ca = 'FOLDER/NAME'`.
    fn file(&self, key: &str, name: &str) -> String {
        format!("{key} = '{}'\n", self.folder.path().join(name).display())
    }

    /// Returns the configuration lines for a store and its password. `key` is `ca` or `keystore`.
    pub(crate) fn keys(&self, key: &str, name: &str) -> String {
        self.file(key, name) + &self.file(&format!("{key}_password_file"), "password")
    }

    fn keystore(&self, name: &str) -> String {
        self.file("ca", "ca.pem") + &self.keys("keystore", name)
    }

    fn run(&self, script: &str) {
        run_in(self.folder.path(), script);
    }
}

fn run_in(folder: &Path, script: &str) {
    let mut shell = harness::command("sh");
    shell.env(
        "JAVA_TOOL_OPTIONS",
        "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
    );
    harness::run(shell.args(["-c", script]).current_dir(folder));
}

async fn check_config(tls: &str) -> (Option<i32>, String) {
    let config = format!("[[cluster]]\nzookeeper = 'tcp+tls://localhost:1'\n[cluster.tls]\n{tls}");
    let (code, output) = run_with_config("check-config", &config).await;
    assert!(!output.contains("canary"), "{output}");
    (code, output)
}

async fn assert_accepted(tls: &str) {
    let (code, output) = check_config(tls).await;
    assert_eq!(code, Some(0), "{tls}{output}");
}

/// Asserts that the console refuses a store and gives this advice. Returns the error message.
async fn assert_refused(tls: &str, key: &str, advice: &str) -> String {
    let (code, output) = check_config(tls).await;
    let is_explained = output.contains(&format!("cluster.tls.{key}: ")) && output.contains(advice);
    assert!(code == Some(2) && is_explained, "{tls}{output}");
    output
}

/// Runs the conversion command that the error message suggests, from another folder than that of
/// the store.
async fn convert(tls: &str, key: &str, program: &str) {
    let error = assert_refused(tls, key, "convert it").await;
    let command = error.split('`').find(|part| part.starts_with(program));
    run_in(Path::new("/"), command.expect(&error));
}

#[tokio::test]
async fn stores_of_openssl_and_keytool_are_read() {
    let authority = CertificateAuthority::generate();
    let stores = Stores::new(&authority);

    // OpenSSL 1 and Java 8 encrypt as `-legacy` does.
    for (name, flags) in [("current", ""), ("old", "-legacy")] {
        stores.export(name, flags);
        assert_accepted(&stores.keystore(&format!("{name}.p12"))).await;
    }

    // OpenSSL does not mark a certificate as trusted.
    let export = "openssl pkcs12 -export -nokeys -in ca.pem";
    stores.run(&format!("{export} -out ca.p12 -passout file:password"));
    stores.run(&format!("{export} -out open.p12 -passout pass:"));
    assert_accepted(&stores.keys("ca", "ca.p12")).await;
    assert_accepted(&stores.file("ca", "open.p12")).await;

    // Since Java 9, this store is PKCS #12 in spite of its file name. Java stores EC keys without
    // their public half.
    for (alias, algorithm) in [
        ("p256", "EC -groupname secp256r1"),
        ("p384", "EC -groupname secp384r1"),
        ("rsa", "RSA -keysize 2048"),
    ] {
        stores.run(&format!(
            "keytool -genkeypair -keyalg {algorithm} -alias {alias} -dname CN={alias} -keystore own.jks -storepass:file password \
             && chmod 600 own.jks"
        ));
        assert_accepted(&format!(
            "{}keystore_alias = '{alias}'",
            stores.keystore("own.jks")
        ))
        .await;
    }
    assert_accepted(&stores.keys("ca", "own.jks")).await;
}

#[tokio::test]
async fn mistake_with_a_store_names_its_key_and_its_fix() {
    let authority = CertificateAuthority::generate();
    let stores = Stores::new(&authority);
    stores.export("ann", "");
    stores.export("bob", "");
    stores.run("openssl pkcs12 -export -nokeys -in ca.pem -out ca.p12 -passout file:password");
    stores.run(
        "cp ann.p12 two.p12 && cp ann.p12 public.p12 && cp password public && chmod 644 public*",
    );
    stores.import_key("bob", "two.p12", "");
    write_private_file(stores.folder.path(), "wrong", "wrong-canary");

    let ca = stores.file("ca", "ca.pem");
    let truststore = stores.file("ca", "ca.p12");
    let keystore = ca.clone() + &stores.file("keystore", "ann.p12");
    let with_password = |file| keystore.clone() + &stores.file("keystore_password_file", file);
    let with_alias = |alias| format!("{}keystore_alias = '{alias}'", stores.keystore("two.p12"));

    #[rustfmt::skip]
    let mistakes = [
        (truststore.clone(), "ca_password_file", "is missing"),
        (truststore + &stores.file("ca_password_file", "wrong"), "ca_password_file", "is wrong"),
        (stores.keys("ca", "ca.pem"), "ca_password_file", "needs no password"),
        (keystore.clone(), "keystore_password_file", "is missing"),
        (with_password("wrong"), "keystore_password_file", "is wrong"),
        (with_password("public"), "keystore_password_file", "chmod 600"),
        (format!("{keystore}keystore_password_file = '{PASSWORD}'"), "keystore_password_file", "cannot be read"),
        (stores.keystore("public.p12"), "keystore", "chmod 600"),
        (stores.keystore("ca.p12"), "keystore", "a truststore belongs in `ca`"),
        (stores.keystore("password"), "keystore", "not a PKCS #12 store"),
        (stores.keystore("two.p12"), "keystore_alias", "`ann`, `bob`"),
        (with_alias("eve"), "keystore_alias", "`ann`, `bob`"),
        (ca + &stores.file("certificate", "ann.p12"), "certificate", "in `keystore`"),
    ];
    for (tls, key, advice) in mistakes {
        assert_refused(&tls, key, advice).await;
    }

    assert_accepted(&with_alias("Bob")).await;
}

#[tokio::test]
async fn printed_command_converts_an_unreadable_store() {
    let authority = CertificateAuthority::generate();
    let stores = Stores::new(&authority);
    stores.export("ann", "");

    stores.import_authority("ca.jks", "-storetype JKS");
    convert(&stores.keys("ca", "ca.jks"), "ca", "keytool").await;
    assert_accepted(&stores.keys("ca", "ca.jks.p12")).await;

    stores.import_key("ann", "ann.jks", "-deststoretype JKS");
    convert(&stores.keystore("ann.jks"), "keystore", "keytool").await;
    assert_accepted(&stores.keystore("ann.jks.p12")).await;

    stores.export("rc4", "-legacy -certpbe PBE-SHA1-RC4-128");
    convert(&stores.keystore("rc4.p12"), "keystore", "openssl").await;
    convert(&stores.keys("ca", "rc4.p12"), "ca", "openssl").await;
    let converted = [
        stores.file("ca", "rc4.p12.crt"),
        stores.file("certificate", "rc4.p12.pem"),
        stores.file("key", "rc4.p12.pem"),
    ];
    assert_accepted(&converted.concat()).await;
}
