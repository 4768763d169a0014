# Each target first installs what is missing on this machine (.ci/install).
# Cargo commands select targets instead of packages, so that features stay the same and no dependency is built twice.
# A release build of the server contains the frontend, so build that first. A debug build reads it from disk.

export CARGO_TARGET_DIR := $(CURDIR)/target
export CARGO_TERM_PROGRESS_WHEN ?= never
PEERS := $(CARGO_TARGET_DIR)/peers/python
ZOOKEEPER := $(CARGO_TARGET_DIR)/peers/zookeeper/3.9.6

.PHONY: demo demo-frontend demo-server check check-dependencies check-advisories check-workflow frontend soak bench pictures
.PHONY: test test-actions test-problems test-browser test-ecosystem test-servers test-applications test-applications-short test-campaigns test-packages test-dist test-all
.PHONY: test-platforms test-arm64 test-windows test-binary build-arm64 build-windows check-macos
.PHONY: dist binary pack sbom image image-files chart checksums release-notes push-image test-archive test-packed test-compose

# Prerequisites run in their order, also with `make -j`.
ifndef AT_ONCE
.NOTPARALLEL:
endif

CORES := $(shell nproc 2>/dev/null || getconf _NPROCESSORS_ONLN)

# For the shortest first build: no incremental state, no debug information, and a frontend that is not optimised. The server's dependencies
# are the same as those of the tests.
QUICK := CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false CARGO_PROFILE_BROWSER_OPT_LEVEL=0

# Starts a private ZooKeeper, real clients that use it, and the console. Ctrl-C stops everything.
# The server is that of the tests if Maven is installed, and Debian's otherwise.
demo:
	@[ -e $(CARGO_TARGET_DIR)/debug/zooscope ] || echo "The first build takes about 7 minutes on 2 cores. This machine has $(CORES)."
	.ci/install demo
	$(QUICK) cargo build --locked --bin bundle
	$(MAKE) --no-print-directory --jobs=2 AT_ONCE=1 demo-frontend demo-server
	[ ! -e $(ZOOKEEPER)/pom.xml ] || export ZOOKEEPER_HOME="$${ZOOKEEPER_HOME:-$(ZOOKEEPER)}"; \
		PYTHONPATH=$(PEERS) $(CARGO_TARGET_DIR)/debug/zooscope demo

# `cargo bundle` would wait for the server's build, so this runs the bundler directly. As the shorter job, it gets less of the processors.
# With MAKEFLAGS, each Cargo would use only one of them.
demo-frontend:
	MAKEFLAGS= $(QUICK) nice -n 3 $(CARGO_TARGET_DIR)/debug/bundle

demo-server:
	MAKEFLAGS= $(QUICK) cargo build --locked --bin zooscope

# The tiers of tests, see tests/README.md. The tests wait for a third of their time or more, so three share two cores.
THREADS := $(shell expr $(CORES) \* 3 / 2)
TEST = RUST_TEST_THREADS=$(or $(RUST_TEST_THREADS),$(THREADS)) cargo test --locked --no-fail-fast --workspace

# Unit tests, and integration tests with ZooKeeper and kazoo. Needs no root. These wait for half of their time.
test test-actions test-problems: THREADS := $(shell expr $(CORES) \* 2)
test:
	.ci/install test
	cargo build --locked --bin zooscope
	$(TEST)

test-browser test-ecosystem: test-%:
	.ci/install $*
	cargo bundle
	cargo build --locked --bin zooscope
	$(TEST) --test $*

# The applications mostly wait for thresholds to pass. The short form replays their recordings instead of running them.
test-applications test-applications-short: THREADS := 4
test-applications-short:
	.ci/install applications-short
	cargo build --locked --bin zooscope
	$(TEST) --test applications -- --skip runs::

test-actions test-problems test-servers test-applications test-campaigns test-packages: test-%:
	.ci/install $*
	cargo build --locked --bin zooscope
	$(TEST) --test $*

test-all: test test-actions test-problems test-servers test-ecosystem test-applications test-campaigns test-browser test-packages

# Other systems, as far as Linux can run them. It builds the server three times, so it is not part of `make test-all`.
test-platforms: test-arm64 test-windows check-macos

test-arm64: build-arm64
	.ci/install platform-peers
	tests/platforms/run.py $(CARGO_TARGET_DIR)/aarch64-unknown-linux-musl/debug/zooscope --runner qemu-aarch64-static

test-windows: build-windows
	.ci/install platform-peers
	tests/platforms/with-wine tests/platforms/run.py $(CARGO_TARGET_DIR)/x86_64-pc-windows-gnu/debug/zooscope.exe --runner wine

# The same test for a finished binary of this machine's system: BINARY, by default that of `make binary`. Needs no Rust.
test-binary:
	.ci/install platform-peers
	tests/platforms/run.py "$(BINARY)"

# Debug builds for other systems. They contain the frontend, because rust-embed does not recognise the path of its folder under Wine.
CROSS := --locked --bin zooscope --features rust-embed/debug-embed
build-arm64:
	.ci/install frontend arm64
	$(QUICK) cargo bundle
	$(QUICK) $(ZIG) zigbuild $(CROSS) --target aarch64-unknown-linux-musl

build-windows:
	.ci/install frontend windows
	$(QUICK) cargo bundle
	$(QUICK) cargo build $(CROSS) --target x86_64-pc-windows-gnu

# Formatting and lints, for the frontend also with the WebAssembly target. There, the profile of `cargo bundle` saves building the macros again.
check:
	.ci/install check
	cargo fmt --all --check
	cargo clippy --locked --workspace --all-targets -- --deny warnings
	cargo clippy --locked --package zooscope-frontend --target wasm32-unknown-unknown --profile browser -- --deny warnings

# Clippy for macOS, on Linux. It links nothing, because that needs Apple's frameworks.
ZIG := PYTHONPATH=$(CARGO_TARGET_DIR)/peers/zig $(CARGO_TARGET_DIR)/peers/zig/bin/cargo-zigbuild
check-macos:
	.ci/install macos
	$(ZIG) clippy --locked --bin zooscope --target aarch64-apple-darwin -- --deny warnings

# Licences and sources of all crates, by .cargo/deny.toml.
TOOLS := PATH="$$PATH:$(CARGO_TARGET_DIR)/peers/linters/bin"
check-dependencies:
	.ci/install linters
	$(TOOLS) cargo-deny --locked check licenses sources bans

# Known vulnerabilities of all crates. The result changes without a commit, and needs access to GitHub.
check-advisories:
	.ci/install linters
	$(TOOLS) cargo-deny --locked check advisories

check-workflow:
	.ci/install linters
	$(TOOLS) actionlint

# Builds only the frontend, into target/frontend.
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

dist: frontend binary pack sbom $(if $(findstring linux,$(TARGET)),image) checksums

# Embeds target/frontend as it is, so that one frontend serves all targets.
# LTO shrinks the binary by a fifth, to 55 MB. It takes 4 GiB of memory and keeps one core busy for ten minutes; `LTO=` turns it off.
LTO := CARGO_PROFILE_RELEASE_LTO=fat CARGO_PROFILE_RELEASE_CODEGEN_UNITS=1
binary:
	@test -f $(CARGO_TARGET_DIR)/frontend/index.html || { echo 'the frontend is missing: run `make frontend`' >&2; exit 1; }
	.ci/install pack $(TOOLCHAIN)
	$(LTO) $(COMPILE) --locked --release --bin zooscope --target $(TARGET)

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

test-dist: dist test-archive test-packed

# Builds the images from source, and starts the playground. Needs Docker, and access to a registry for the base images.
test-compose:
	docker compose --file server/packaging/compose.yaml build
	tests/packages/compose.sh

# Longer runs of the randomised tests. The crash tests need a debug build, because release builds contain no failpoints.
SOAK := ZOOSCOPE_BIN=$(CARGO_TARGET_DIR)/release/zooscope cargo test --locked
soak:
	.ci/install campaigns servers ecosystem
	PROPTEST_CASES=2000 cargo test --locked --test it
	PROPTEST_CASES=20000 cargo test --locked --test properties
	ZOOSCOPE_FUZZ_SECONDS=600 cargo test --locked --test replay
	ZOOSCOPE_SIMULATION_SECONDS=840 cargo test --locked --release --package zooscope-cluster --lib -- mirror_keeps_its_promises --nocapture
	ZOOSCOPE_FORTNIGHT=1 cargo test --locked --release --package zooscope-cluster --lib -- fortnight:: --nocapture
	cargo build --locked --release --bin zooscope
	ZOOSCOPE_CHURN_SECONDS=600 ZOOSCOPE_RACES=1000 ZOOSCOPE_DEMO_SECONDS=3600 ZOOSCOPE_MARGIN_MS=250 \
		ZOOSCOPE_RECORDING_SECONDS=600 ZOOSCOPE_RECORDING_RATE=1000 ZOOSCOPE_SUBTREE=100000 \
		$(SOAK) --test campaigns -- churn:: race:: history:: large_subtree:: --nocapture --test-threads=1
	ZOOSCOPE_HIDDEN_ZNODES=100000 $(SOAK) --test campaigns -- hidden_changes:: --nocapture
	ZOOSCOPE_FILES_SECONDS=600 ZOOSCOPE_MARGIN_MS=50 $(SOAK) --test campaigns -- demo_files:: --nocapture
	ZOOSCOPE_UNDO_ROUNDS=2000 ZOOSCOPE_ROUND_TRIP=1000000 \
		$(SOAK) --test campaigns -- undo:: round_trips:: --test-threads=1
	ZOOSCOPE_ALL_PAGES=1 ZOOSCOPE_START_SECONDS=5 $(SOAK) --test campaigns -- damaged_folder:: --nocapture
	ZOOSCOPE_COPIES=1000 $(SOAK) --test actions --test servers -- copy_sees_
	ZOOSCOPE_KILLS=20 $(SOAK) --test integration -- killed_server --nocapture
	ZOOSCOPE_API_EXAMPLES=100 $(SOAK) --test ecosystem -- openapi --nocapture
	ZOOSCOPE_DAMAGED_COPIES=1000 $(SOAK) --test servers -- startup:: --nocapture
	ZOOSCOPE_LOAD_SECONDS=600 ZOOSCOPE_LOAD_IN_FLIGHT=100 $(SOAK) --test servers -- rolling_restart --nocapture
	ZOOSCOPE_ENSEMBLE_SECONDS=1800 $(SOAK) --test servers -- campaign:: --nocapture
	cargo build --locked --bin zooscope
	ZOOSCOPE_TRANSFER_SECONDS=3600 cargo test --locked --test campaigns -- transfers:: --nocapture
	ZOOSCOPE_CRASHES=500 cargo test --locked --test campaigns -- crashes interrupted_moves --nocapture

# Benchmarks, see tests/bench/README.md. BENCH=scan runs one of them, BENCH=--write updates the table there.
# Fails if a row misses its target.
bench:
	.ci/install browser bench
	cargo bundle --release
	cargo build --locked --release --bin zooscope
	ZOOSCOPE_BIN=$(CARGO_TARGET_DIR)/release/zooscope cargo bench --locked --bench scale -- $(BENCH)

# Makes the pictures of README.md again, from the demo.
pictures:
	.ci/install browser
	cargo bundle
	cargo build --locked --bin zooscope
	cargo test --locked --workspace --test pictures
