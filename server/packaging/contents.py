#!/usr/bin/env python3
"""Usage: contents.py notices|sbom TARGET

Lists the software in the binary for a target of Rust: the crates of the server and the frontend, the editor, the fonts, and the C
library. `notices` prints their licences, and `sbom` a bill of materials in CycloneDX 1.5.
"""

import json
import re
import subprocess
import sys
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

ROOT = Path(__file__).resolve().parents[2]
LICENCE_FILE = re.compile(r"licen[cs]e|copying|copyright|notice|unlicense", re.IGNORECASE)


@dataclass
class Component:
    name: str
    texts: list
    licence: str = ""
    version: str = ""
    # The type of its package URL, by which scanners look it up.
    ecosystem: str = ""
    repository: str = ""


def run(command):
    return subprocess.check_output(command.split(), cwd=ROOT, encoding="utf-8")


def read(file):
    return file.read_text(encoding="utf-8", errors="replace").strip()


def crates(package, target):
    tree = run(f"cargo tree --locked -p {package} --target {target} --edges normal,no-proc-macro --prefix none")
    used = {tuple(line.split()[:2]) for line in tree.splitlines()}
    metadata = json.loads(run(f"cargo metadata --locked --format-version 1 --filter-platform {target}"))

    for crate in metadata["packages"]:
        if not crate["source"] or (crate["name"], "v" + crate["version"]) not in used:
            continue

        # Subfolders have the licences of bundled C code.
        files = [file for file in Path(crate["manifest_path"]).parent.rglob("*") if LICENCE_FILE.match(file.name) and file.is_file()]
        authors = ", ".join(crate["authors"]) or f"the authors of {crate['name']}"
        fallback = f"Copyright {authors}. The crate has no licence file; the standard text of its licence applies."
        texts = [read(file) for file in sorted(files)] or [fallback]

        # Old crates write a slash for the OR of SPDX.
        licence = re.sub(" */ *", " OR ", crate["license"] or "")
        yield Component(crate["name"], texts, licence, crate["version"], "cargo", crate["repository"] or "")


def editor_packages():
    installed = ROOT / "target/peers/editor"

    for folder, package in json.loads(read(installed / "installed.json"))["packages"].items():
        if folder and not package.get("dev"):
            name = json.loads(read(installed / folder / "package.json"))["name"]
            [file] = [file for file in (installed / folder).iterdir() if LICENCE_FILE.match(file.name)]
            yield Component(name, [read(file)], package["license"], package["version"], "npm")


def components(target):
    yield from crates("zooscope", target)
    yield from crates("zooscope-frontend", "wasm32-unknown-unknown")
    yield from editor_packages()

    for file in sorted(ROOT.glob("assets/fonts/*.OFL.txt")):
        yield Component("the font " + file.name.split(".")[0], [read(file)], "OFL-1.1")

    if target.endswith("-linux-musl"):
        yield Component("musl", [read(Path("/usr/share/doc/musl/copyright"))], "MIT")
    if target.endswith("-windows-gnu"):
        yield Component("the runtime of MinGW-w64", [read(Path("/usr/share/doc/mingw-w64-common/copyright"))])

    text = "Copyright The Rust Project Developers. Used under the Apache License 2.0, see LICENSE."
    yield Component("the Rust standard library", [text], "MIT OR Apache-2.0", run("rustc --version").split()[1])


def print_notices(target):
    users_of_text = defaultdict(set)
    for component in components(target):
        parts = [component.name, component.version, component.licence and f"({component.licence})", component.repository]
        for text in component.texts:
            users_of_text[text].add(" ".join(filter(None, parts)))

    print("Zooscope contains the following software, unmodified.")
    for text, users in users_of_text.items():
        print("", "=" * 100, *sorted(users), "", text, sep="\n")


def sbom_entry(component):
    entry = {"type": "library", "name": component.name}
    if component.version:
        entry["version"] = component.version
    if component.licence:
        entry["licenses"] = [{"expression": component.licence}]
    if component.ecosystem:
        entry["purl"] = f"pkg:{component.ecosystem}/{quote(component.name)}@{quote(component.version)}"
    return entry


def print_sbom(target):
    version = re.search("[#@]([^#@]+)$", run("cargo pkgid --locked zooscope").strip())[1]
    product = {"type": "application", "name": "zooscope", "version": version, "description": f"Zooscope for {target}"}

    # The server and the frontend share crates.
    unique = {(component.ecosystem, component.name, component.version): component for component in components(target)}
    entries = [sbom_entry(unique[key]) for key in sorted(unique)]

    sbom = {"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1, "metadata": {"component": product}, "components": entries}
    print(json.dumps(sbom, indent=2))


COMMANDS = {"notices": print_notices, "sbom": print_sbom}
if len(sys.argv) != 3 or sys.argv[1] not in COMMANDS:
    sys.exit(__doc__)

sys.stdout.reconfigure(encoding="utf-8")
COMMANDS[sys.argv[1]](sys.argv[2])
