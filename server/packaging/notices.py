#!/usr/bin/env python3
"""Prints the licences of everything in the binary: the crates of the server and the frontend, the editor, the fonts, and the C library."""

import json
import re
import subprocess
from collections import defaultdict
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
LICENCE_FILE = re.compile(r"licen[cs]e|copying|copyright|notice|unlicense", re.IGNORECASE)


def run(command):
    return subprocess.check_output(command.split(), cwd=ROOT, text=True)


def crates(package, target):
    tree = run(f"cargo tree --locked -p {package} --target {target} --edges normal,no-proc-macro --prefix none")
    used = {tuple(line.split()[:2]) for line in tree.splitlines()}
    metadata = json.loads(run(f"cargo metadata --locked --format-version 1 --filter-platform {target}"))
    return [crate for crate in metadata["packages"] if crate["source"] and (crate["name"], "v" + crate["version"]) in used]


def editor_packages():
    installed = ROOT / "target/peers/editor"
    locked = json.loads((installed / "installed.json").read_text())["packages"]
    return [(installed / folder, package) for folder, package in locked.items() if folder and not package.get("dev")]


users_of_text = defaultdict(set)
for crate in crates("zooscope", run("rustc --print host-tuple").strip()) + crates("zooscope-frontend", "wasm32-unknown-unknown"):
    # Subfolders have the licences of bundled C code.
    files = [file for file in Path(crate["manifest_path"]).parent.rglob("*") if LICENCE_FILE.match(file.name) and file.is_file()]
    texts = [file.read_text(errors="replace").strip() for file in sorted(files)]
    authors = ", ".join(crate["authors"]) or f"the authors of {crate['name']}"
    for text in texts or [f"Copyright {authors}. The crate has no licence file; the standard text of its licence applies."]:
        users_of_text[text].add(f"{crate['name']} {crate['version']} ({crate['license']}) {crate['repository'] or ''}".strip())
for folder, package in editor_packages():
    name = json.loads((folder / "package.json").read_text())["name"]
    [file] = [file for file in folder.iterdir() if LICENCE_FILE.match(file.name)]
    users_of_text[file.read_text().strip()].add(f"{name} {package['version']} ({package['license']})")
for file in sorted(ROOT.glob("assets/fonts/*.OFL.txt")):
    users_of_text[file.read_text()].add("the font " + file.name.split(".")[0])
users_of_text[Path("/usr/share/doc/musl/copyright").read_text()].add("musl")
users_of_text["Copyright The Rust Project Developers. Used under the Apache License 2.0, see LICENSE."].add("the Rust standard library")

print("Zooscope contains the following software, unmodified.")
for text, users in users_of_text.items():
    print("", "=" * 100, *sorted(users), "", text, sep="\n")
