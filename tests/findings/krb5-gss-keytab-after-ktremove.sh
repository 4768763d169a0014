#!/usr/bin/env bash
# krb5-gss 0.2.0 finds no key in a keytab whose old keys were removed with MIT's `kadmin ktremove … old`, the usual last step of a key
# rotation. MIT marks a removed entry with a negative length and leaves it in place. The crate takes that for the end of the file, and
# reports no error.
#
# Seen with MIT Kerberos 1.22.2:
#   before ktremove: klist 4, krb5-gss 4
#   after ktremove: klist 2, krb5-gss 0
#
# Needs cargo and micromamba. Fails if the behaviour changes.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

micromamba create --quiet --yes --prefix "$work/mit" --channel conda-forge krb5=1.22.2
export PATH=$work/mit/bin:$work/mit/sbin:$PATH KRB5_CONFIG=$work/krb5.conf KRB5_KDC_PROFILE=$work/krb5.conf

cargo init --quiet --vcs none --name count count
cargo add --quiet --manifest-path count/Cargo.toml krb5-gss@=0.2.0
cat >count/src/main.rs <<'EOF'
fn main() {
    println!("{}", krb5_gss::kerberos::keytab::Keytab::parse_file("keytab").unwrap().entries.len());
}
EOF
cargo build --quiet --manifest-path count/Cargo.toml --target-dir target

cat >krb5.conf <<EOF
[libdefaults]
default_realm = EXAMPLE.TEST
[realms]
EXAMPLE.TEST = {
  database_name = $work/principals
  key_stash_file = $work/stash
  supported_enctypes = aes256-cts:normal aes128-cts:normal
}
EOF
{
  kdb5_util create -s -P master
  kadmin.local addprinc -randkey app
  kadmin.local ktadd -k keytab app
  kadmin.local ktadd -k keytab app
} >/dev/null

count() { echo "klist $(klist -k keytab | grep -c app@), krb5-gss $(target/debug/count)"; }
before=$(count)
kadmin.local ktremove -k keytab app old >/dev/null
after=$(count)

echo "before ktremove: $before"
echo "after ktremove: $after"
[ "$before" = "klist 4, krb5-gss 4" ] && [ "$after" = "klist 2, krb5-gss 0" ]
