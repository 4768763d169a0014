# Each target first installs what is missing on this machine (.ci/install).
# Except for a release, Cargo commands select targets instead of packages, so that features stay the same and no dependency is built twice.
# A debug build of the server reads the frontend from disk. A release build contains it, and builds it unless it is given one.

export CARGO_TARGET_DIR := $(CURDIR)/target
export CARGO_TERM_PROGRESS_WHEN ?= never
ifeq ($(shell uname -s),Linux)
  export RUSTC_WRAPPER ?= $(CURDIR)/.ci/rustc
endif

PEERS := $(CARGO_TARGET_DIR)/peers/python
ZOOKEEPER := $(CARGO_TARGET_DIR)/peers/zookeeper/3.9.6
WITH_FRONTEND := ZOOSCOPE_FRONTEND="$(CARGO_TARGET_DIR)/frontend"

.PHONY: help install demo demo-frontend demo-server check check-dependencies check-advisories check-workflow check-python frontend soak bench pictures snapshots
.PHONY: test test-heavy test-actions test-problems test-browser test-ecosystem test-servers test-applications test-applications-short test-campaigns test-packages test-dist test-install test-all
.PHONY: test-platforms test-arm64 test-windows test-binary build-arm64 build-windows check-macos
.PHONY: dist compile compile-frontend compile-server binary pack sbom image image-files chart checksums release-notes push-image test-archive test-packed test-compose
.PHONY: test-from-source test-from-packages

# Prerequisites run in their order, also with `make -j`.
ifndef AT_ONCE
.NOTPARALLEL:
endif

CORES := $(shell nproc 2>/dev/null || getconf _NPROCESSORS_ONLN)

# The default target. It prints the lines that begin with `## `.
help:
	@echo 'Usage: make TARGET. Each target first installs what it needs. Begin with `make demo`.'
	@echo
	@awk -F ': ' '/^## / { printf "  %-25s%s\n", substr($$1, 4), $$2 }' Makefile

## demo: start a private ensemble, real clients and the console
# The demo uses the tests' ZooKeeper if Maven is installed, and Debian's ZooKeeper otherwise.
demo:
	@[ -e $(CARGO_TARGET_DIR)/debug/zooscope ] || echo "The first build takes 10 to 12 minutes on 2 cores. This machine has $(CORES)."
	.ci/install demo
	cargo build --locked --bin bundle
	$(MAKE) --no-print-directory --jobs=2 AT_ONCE=1 demo-frontend demo-server
	[ ! -e $(ZOOKEEPER)/pom.xml ] || export ZOOKEEPER_HOME="$${ZOOKEEPER_HOME:-$(ZOOKEEPER)}"; \
		PYTHONPATH=$(PEERS) $(CARGO_TARGET_DIR)/debug/zooscope demo

# `cargo bundle` would wait for the server's build, so this runs the bundler directly. It is the shorter job, so it gets a lower priority.
# MAKEFLAGS is cleared, because each Cargo would otherwise use only one processor.
demo-frontend:
	MAKEFLAGS= nice -n 1 $(CARGO_TARGET_DIR)/debug/bundle --quick

demo-server:
	MAKEFLAGS= cargo build --locked --bin zooscope

# The tiers of tests, see tests/README.md. The tests wait for a third of their time or more, so three share two cores.
THREADS := $(shell expr $(CORES) \* 3 / 2)
# All tiers but `test` optimise the model.
CONFIG := --config .cargo/optimised.toml
TEST = RUST_TEST_THREADS=$(or $(RUST_TEST_THREADS),$(THREADS)) cargo test --locked $(CONFIG) --no-fail-fast --workspace

## test: run the unit tests, and the integration tests with ZooKeeper
# `make test` needs no root. With HEAVY=1, as in CI, it includes `test-heavy` and uses that build. The tests of these three tiers wait for
# half of their time, so each core gets two threads.
test test-actions test-problems: THREADS := $(shell expr $(CORES) \* 2)
test test-heavy: export PROPTEST_RNG_SEED ?= 1
test snapshots: CONFIG := $(if $(HEAVY),$(CONFIG))
test:
	.ci/install test
	cargo build --locked $(CONFIG) --workspace --bin zooscope --tests
	$(TEST) $(if $(HEAVY),,-- --skip heavy::)

## install: build the console, and put it into ~/.cargo/bin or PREFIX/bin
INSTALL_ROOT = $(if $(filter ~/%,$(PREFIX)),$(subst ~/,$(HOME)/,$(PREFIX)),$(PREFIX))
install:
	@[ -z "$(PREFIX)" ] || { mkdir -p "$(INSTALL_ROOT)/bin" && [ -w "$(INSTALL_ROOT)/bin" ]; } \
		|| { echo 'you cannot write to $(INSTALL_ROOT)/bin: choose another PREFIX, or leave it out' >&2; exit 1; }
	.ci/install install
	@echo "The first build is slow: README.md has its time on 2 cores. This machine has $(CORES)."
	MAKEFLAGS= cargo install --locked --force --path server/crates/main $(if $(PREFIX),--no-track --root "$(INSTALL_ROOT)")

## test-heavy: run the unit tests that need optimised code
test-heavy:
	.ci/install test
	$(TEST) --tests heavy::

## snapshots: renew the snapshots, the results of scenarios and the generated files
# Renew the schema files first, because the server embeds them.
snapshots: export INSTA_UPDATE := always
snapshots: export REWRITE := 1
snapshots:
	.ci/install test
	$(TEST) --tests schema_file_is_current
	$(MAKE) --no-print-directory test

## test-browser: test the frontend in Chromium
## test-ecosystem: test with client libraries, proxies and Prometheus
test-browser test-ecosystem: test-%:
	.ci/install $*
	cargo bundle
	cargo build --locked $(CONFIG) --bin zooscope
	$(TEST) --test $*

## test-applications-short: replay the recordings of real applications
# The applications mostly wait for thresholds to pass. The short form replays their recordings instead of running them.
test-applications test-applications-short: THREADS := 4
test-applications-short:
	.ci/install applications-short
	cargo build --locked $(CONFIG) --bin zooscope
	$(TEST) --test applications -- --skip runs::

## test-applications: run real applications beside the console
## test-actions: test plans, approvals, jobs, undo, the audit log and the command line
## test-problems: test recognition, findings, incidents, alerts and the past
## test-servers: test ensembles, older versions, TLS and Kerberos
## test-campaigns: test crashes, races and load
## test-packages: test the packages of a debug build; needs root
test-actions test-problems test-servers test-applications test-campaigns test-packages: test-%:
	.ci/install $*
	cargo build --locked $(CONFIG) --bin zooscope
	$(TEST) --test $*

## test-all: run all of these tiers
test-all: test test-heavy test-actions test-problems test-servers test-ecosystem test-applications test-campaigns test-browser test-packages

## test-platforms: test the builds for ARM and Windows, and lint for macOS
# Other systems, as far as Linux can run them. It builds the server three times, so it is not part of `make test-all`.
test-platforms: test-arm64 test-windows check-macos

test-arm64: build-arm64
	.ci/install platform-peers
	tests/platforms/run.py $(CARGO_TARGET_DIR)/aarch64-unknown-linux-musl/debug/zooscope --runner qemu-aarch64-static

test-windows: build-windows
	.ci/install platform-peers
	tests/platforms/with-wine tests/platforms/run.py $(CARGO_TARGET_DIR)/x86_64-pc-windows-gnu/debug/zooscope.exe --runner wine

# Runs the platform test on a finished binary for this machine's system: BINARY, by default the result of `make binary`. Needs no Rust.
test-binary:
	.ci/install platform-peers
	tests/platforms/run.py "$(BINARY)"

# Debug builds for other systems. They contain the frontend, because rust-embed does not recognise the path of its folder under Wine.
CROSS := --bin zooscope --features rust-embed/debug-embed
build-arm64:
	.ci/install frontend arm64
	cargo bundle --quick
	$(ZIG) zigbuild --locked $(CROSS) --target aarch64-unknown-linux-musl

build-windows:
	.ci/install frontend windows
	cargo bundle --quick
	cargo build --locked $(CROSS) --target x86_64-pc-windows-gnu

## check: check the formatting and the width of comments, and run Clippy
# The frontend is also linted for the WebAssembly target. There, the profile of `cargo bundle` saves building the macros again.
check:
	.ci/install check
	cargo fmt --all --check
	.ci/wrap-comments --check
	cargo clippy --locked --workspace --all-targets -- --deny warnings
	cargo clippy --locked --package zooscope-frontend --target wasm32-unknown-unknown --profile browser -- --deny warnings

# Clippy for macOS, on Linux. It links nothing, because that needs Apple's frameworks.
ZIG := PYTHONPATH=$(CARGO_TARGET_DIR)/peers/zig $(CARGO_TARGET_DIR)/peers/zig/bin/cargo-zigbuild
check-macos:
	.ci/install macos
	$(ZIG) clippy --locked --bin zooscope --target aarch64-apple-darwin -- --deny warnings

# The rules are in .cargo/deny.toml.
TOOLS := PATH="$$PATH:$(CARGO_TARGET_DIR)/peers/linters/bin"
## check-dependencies: check the licences and sources of all crates
check-dependencies:
	.ci/install linters
	$(TOOLS) cargo-deny --locked check licenses sources bans

## check-advisories: look for known vulnerabilities
# This check needs access to GitHub, and its result can change without any commit.
check-advisories:
	.ci/install linters
	$(TOOLS) cargo-deny --locked check advisories

## check-workflow: lint the workflows for GitHub
check-workflow:
	.ci/install linters
	$(TOOLS) actionlint

## check-python: lint the Python scripts that have types
TYPED_PYTHON := tests/peers/kazoo_mover.py tests/peers/kazoo_traffic.py
PYTHON_LINTERS := $(CARGO_TARGET_DIR)/peers/python-linters
check-python:
	.ci/install python-linters
	$(PYTHON_LINTERS)/bin/ruff check --no-cache $(TYPED_PYTHON)
	PYTHONPATH=$(PYTHON_LINTERS) python3 -m mypy --strict --ignore-missing-imports --cache-dir /dev/null $(TYPED_PYTHON)

## frontend: build the optimised frontend into target/frontend
frontend:
	.ci/install frontend
	cargo bundle --release

# The steps of a release, see .github/RELEASING.md. They write into target/dist, by default for this machine.
# On Linux the binary uses musl, because a static glibc still loads libraries of the host to resolve names.
DIST := $(CARGO_TARGET_DIR)/dist
ON_MACOS := $(filter Darwin,$(shell uname -s))
NATIVE := $(subst arm64,aarch64,$(shell uname -m))-$(if $(ON_MACOS),apple-darwin,unknown-linux-musl)
TARGET := $(NATIVE)
BINARY := $(CARGO_TARGET_DIR)/$(TARGET)/release/zooscope$(if $(findstring windows,$(TARGET)),.exe)
COMPILE := cargo build
PLATFORM_TEST := tests/platforms/run.py

ifeq ($(TARGET),$(NATIVE))
  TOOLCHAIN := $(if $(ON_MACOS),,musl)
else ifeq ($(ON_MACOS)$(TARGET),aarch64-unknown-linux-musl)
  TOOLCHAIN := musl arm64
  COMPILE := $(ZIG) zigbuild
  PLATFORM_TEST := $(PLATFORM_TEST) --runner qemu-aarch64-static
else ifeq ($(ON_MACOS)$(TARGET),x86_64-pc-windows-gnu)
  TOOLCHAIN := windows
  PLATFORM_TEST := tests/platforms/with-wine $(PLATFORM_TEST) --runner wine
else
  $(error this machine cannot build for $(TARGET): .github/RELEASING.md lists the targets)
endif

## dist: build the binary and its packages; .github/RELEASING.md has the steps
dist: compile binary pack sbom $(if $(findstring linux,$(TARGET)),image) checksums

# The package of the tests is left out, so that the libraries get only the features that the product needs.
RELEASE = $(COMPILE) --locked --release --target $(TARGET) --package zooscope-server --package zooscope

# The frontend and the server each end with one large crate on one core, so they are built at the same time, as for the demo.
compile:
	.ci/install frontend pack $(TOOLCHAIN)
	$(MAKE) --no-print-directory --jobs=2 AT_ONCE=1 compile-frontend compile-server

compile-frontend:
	MAKEFLAGS= cargo bundle --release

compile-server:
	MAKEFLAGS= $(RELEASE) --lib

# Embeds target/frontend as it is, so that one frontend serves all targets.
binary:
	.ci/install pack $(TOOLCHAIN)
	$(WITH_FRONTEND) $(RELEASE) --bin zooscope

# The archive, and for Linux the Debian package. Compiles nothing: BINARY may name any build for TARGET.
pack:
	.ci/install pack $(TOOLCHAIN)
	server/packaging/build $(TARGET) $(BINARY) $(DIST)

sbom:
	.ci/install pack $(TOOLCHAIN)
	server/packaging/sbom $(TARGET) $(DIST)

# One image for all processors that have an archive for Linux in target/dist.
image:
	.ci/install image
	server/packaging/image $(DIST)

# For the Containerfile's build from source: the files of the image, in target/image.
image-files:
	rm -rf $(CARGO_TARGET_DIR)/image
	server/packaging/image-files $(TARGET) $(DIST) $(CARGO_TARGET_DIR)/image

## chart: package the Helm chart
# The Helm chart. IMAGE=REPOSITORY[:TAG] becomes its default image, instead of the local one of `make dist`.
chart:
	.ci/install chart
	PATH="$$PATH:$(CARGO_TARGET_DIR)/peers/helm/bin" server/packaging/build-chart $(DIST) $(IMAGE)

checksums:
	cd $(DIST) && $(if $(ON_MACOS),shasum -a 256,sha256sum) zooscope* >SHA256SUMS

# Writes target/release-notes.md, if TAG agrees with Cargo.toml and the changelog.
release-notes:
	mkdir -p $(CARGO_TARGET_DIR)
	server/packaging/release-notes "$(TAG)" >$(CARGO_TARGET_DIR)/release-notes.md

# Pushes the image as IMAGE:VERSION, after `skopeo login`.
push-image:
	.ci/install push-image
	server/packaging/push-image $(DIST) "$(IMAGE)"

# The platform test and the package tests, with the files that are in target/dist. `make test-packages` packs the debug build instead.
UNPACK = server/packaging/unpack $(TARGET) $(DIST) $(CARGO_TARGET_DIR)/unpacked
test-archive:
	.ci/install platform-peers $(filter-out musl,$(TOOLCHAIN))
	binary=$$($(UNPACK)) && $(PLATFORM_TEST) "$$binary"

test-packed:
	.ci/install packages
	binary=$$($(UNPACK)) && ZOOSCOPE_DIST=$(DIST) ZOOSCOPE_BIN="$$binary" cargo test --locked --test packages -- --nocapture

## test-dist: build the packages, and test them
test-dist: dist test-archive test-packed

## test-install: install the console in each way, and release a lock with it in Chromium
# It makes three release builds, so it is not part of `make test-all`.
test-install: test-from-source dist test-from-packages

INSTALLED := $(CARGO_TARGET_DIR)/installed
# The test runner would also succeed if no test had this name.
release-a-lock = ZOOSCOPE_BIN=$(1) $(TEST) --test browser -- --exact release::released_lock_passes_to_next_waiter \
	| awk '{ print } /^test result: ok. 1 passed/ { passed = 1 } END { exit !passed }'

test-from-source:
	.ci/install install browser
	tests/packages/install.sh $(INSTALLED)
	$(call release-a-lock,$(INSTALLED)/git/bin/zooscope)
	$(call release-a-lock,$(INSTALLED)/make/bin/zooscope)

test-from-packages:
	.ci/install browser
	binary=$$($(UNPACK)) && $(call release-a-lock,"$$binary")
	rm -rf $(INSTALLED)/deb && mkdir -p $(INSTALLED)
	dpkg-deb --extract $(DIST)/zooscope-linux-$$(dpkg --print-architecture).deb $(INSTALLED)/deb
	$(call release-a-lock,$(INSTALLED)/deb/usr/bin/zooscope)

## test-compose: test the playground; needs Docker
# Builds the images from source, and starts the playground. Needs Docker, and access to a registry for the base images.
test-compose:
	docker compose --file server/packaging/compose.yaml build
	tests/packages/compose.sh

# Longer runs of the randomised tests, see tests/README.md. The environment overrides each length.
SOAK_DEBUG := $(addprefix soak-,properties simulations explanations locks crashes transfers undo damage api ensemble leader-kills gentle-jobs)
SOAK_RELEASE := $(addprefix soak-,history large-trees hidden-changes load)
.PHONY: $(SOAK_DEBUG) $(SOAK_RELEASE) debug-for-soak release-for-soak

## soak: run the randomised tests for longer; tests/README.md names the parts
soak:
	@failed=; for part in $(SOAK_DEBUG) $(SOAK_RELEASE); do \
		start=$$(date +%s); \
		$(MAKE) --no-print-directory $$part || failed="$$failed $$part"; \
		echo "== $$part took $$(($$(date +%s) - start)) s"; \
	done; \
	[ -z "$$failed" ] || { echo "!! failed:$$failed" >&2; exit 1; }

debug-for-soak:
	cargo build --locked $(CONFIG) --bin zooscope

# SOAK_BINARY names a finished release binary, which saves this build. No part needs the pages, so the quickest frontend will do.
release-for-soak:
	$(if $(SOAK_BINARY),test -x "$(SOAK_BINARY)",.ci/install frontend && cargo bundle --quick && $(WITH_FRONTEND) cargo build --locked --release --bin zooscope)

ALONE := --nocapture --test-threads=1

soak-properties: export PROPTEST_CASES ?= 4000
soak-properties: export ZOOSCOPE_FUZZ_SECONDS ?= 120
soak-properties:
	$(TEST) --test it --test properties --test replay

soak-simulations: export ZOOSCOPE_SIMULATION_SECONDS ?= 360
soak-simulations: export ZOOSCOPE_FORTNIGHT_STEP ?= 30
soak-simulations: export ZOOSCOPE_ALL_QUEUES ?= 1
soak-simulations:
	$(TEST) --lib -- --nocapture mirror_keeps_its_promises fortnight:: fortnight_of_busy_queues

soak-explanations: export ZOOSCOPE_STORY_SEEDS ?= 200
soak-explanations:
	$(TEST) --test it -- --nocapture stories::

soak-locks: export ZOOSCOPE_CHURN_SECONDS ?= 120
soak-locks: export ZOOSCOPE_RACES ?= 1000
soak-locks: export ZOOSCOPE_FILES_SECONDS ?= 300
soak-locks: export ZOOSCOPE_MARGIN_MS ?= 50
soak-locks: debug-for-soak
	.ci/install campaigns
	$(TEST) --test campaigns -- $(ALONE) churn:: race:: demo_files::

# Release builds contain no failpoints. It takes 72 crashes to try each combination.
soak-crashes: export ZOOSCOPE_CRASHES ?= 100
soak-crashes: debug-for-soak
	.ci/install campaigns
	$(TEST) --test campaigns -- $(ALONE) crashes:: interrupted_moves::

soak-transfers: export ZOOSCOPE_TRANSFER_SECONDS ?= 300
soak-transfers: export ZOOSCOPE_COPIES ?= 150
soak-transfers: debug-for-soak
	.ci/install campaigns actions servers
	$(TEST) --test campaigns --test actions --test servers -- $(ALONE) transfers_among_clients copy_sees_

soak-undo: export ZOOSCOPE_UNDO_ROUNDS ?= 120
soak-undo: debug-for-soak
	.ci/install campaigns
	$(TEST) --test campaigns -- promised_undo

soak-damage: export ZOOSCOPE_ALL_PAGES ?= 1
soak-damage: export ZOOSCOPE_START_SECONDS ?= 5
soak-damage: export ZOOSCOPE_DAMAGED_COPIES ?= 200
soak-damage: debug-for-soak
	.ci/install campaigns servers
	$(TEST) --test campaigns --test servers -- $(ALONE) damaged_folder:: startup::

soak-api: export ZOOSCOPE_API_EXAMPLES ?= 60
soak-api: debug-for-soak
	.ci/install ecosystem
	$(TEST) --test ecosystem -- $(ALONE) openapi::

soak-ensemble: export ZOOSCOPE_ENSEMBLE_SECONDS ?= 360
soak-ensemble: debug-for-soak
	.ci/install servers
	$(TEST) --test servers -- $(ALONE) campaign::

# It takes 18 rounds to try each failpoint with both libraries.
soak-leader-kills: export ZOOSCOPE_LEADER_ROUNDS ?= 20
soak-leader-kills: debug-for-soak
	.ci/install campaigns
	$(TEST) --test campaigns -- $(ALONE) leader_kills::

soak-gentle-jobs: export ZOOSCOPE_GENTLE_ROUNDS ?= 18
soak-gentle-jobs: export ZOOSCOPE_GENTLE_SECONDS ?= 3600
soak-gentle-jobs: debug-for-soak
	.ci/install campaigns
	$(TEST) --test campaigns -- $(ALONE) gentle_jobs::

# The remaining parts of the soak need an optimised console to reach their rates, sizes and time limits.
$(SOAK_RELEASE): export ZOOSCOPE_BIN := $(abspath $(or $(SOAK_BINARY),$(CARGO_TARGET_DIR)/release/zooscope))

soak-history: export ZOOSCOPE_DEMO_SECONDS ?= 360
soak-history: export ZOOSCOPE_MARGIN_MS ?= 250
soak-history: export ZOOSCOPE_RECORDING_SECONDS ?= 120
soak-history: export ZOOSCOPE_RECORDING_RATE ?= 1000
soak-history: release-for-soak
	.ci/install campaigns
	$(TEST) --test campaigns -- $(ALONE) history::

soak-large-trees: export ZOOSCOPE_SUBTREE ?= 100000
soak-large-trees: export ZOOSCOPE_ROUND_TRIP ?= 300000
soak-large-trees: release-for-soak
	.ci/install campaigns
	$(TEST) --test campaigns -- $(ALONE) large_subtree:: round_trips::

soak-hidden-changes: export ZOOSCOPE_HIDDEN_ZNODES ?= 40000
soak-hidden-changes: release-for-soak
	.ci/install campaigns
	$(TEST) --test campaigns -- $(ALONE) hidden_changes::

soak-load: export ZOOSCOPE_KILLS ?= 20
soak-load: export ZOOSCOPE_LOAD_SECONDS ?= 300
soak-load: export ZOOSCOPE_LOAD_IN_FLIGHT ?= 100
soak-load: release-for-soak
	.ci/install test servers
	$(TEST) --test integration --test servers -- $(ALONE) reconnect::killed_server load_and_a_rolling_restart

## bench: measure speed and memory
# Benchmarks, see tests/bench/README.md. BENCH=scan runs one of them. BENCH=--write runs all, and replaces the results there.
# Fails if a row misses its target.
bench:
	.ci/install browser bench
	cargo bundle --release
	$(WITH_FRONTEND) cargo build --locked --release --bin zooscope
	ZOOSCOPE_BIN=$(CARGO_TARGET_DIR)/release/zooscope cargo bench --locked --bench scale -- $(BENCH)

## pictures: renew the pictures of the README and the tour
pictures:
	.ci/install browser
	cargo bundle
	cargo build --locked $(CONFIG) --bin zooscope
	cargo test --locked $(CONFIG) --workspace --test pictures
