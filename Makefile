# Builds, tests and demonstrates Hoist. `make help` lists the targets. Most of them install missing
# packages first, so that they also work on a new machine.
# Only the benchmarks, `install` and `dist` use a release build. The tests need the debug build
# anyway, and Hoist spends most of its time waiting for hosts and engines.

# The folder in which Cargo puts its build output.
BUILT := $(or $(CARGO_TARGET_DIR),target)
HOIST := $(BUILT)/debug/hoist
DEMO := $(HOIST) -f compose-examples/web-cache/compose.yaml
N ?= 3
PREFIX ?= /usr/local

.DEFAULT_GOAL := help
.PHONY: help setup build test test-bare test-install test-full test-soak lint docs demo up scale upgrade visit down demo-down install dist

help: ## list all targets
	@awk -F ':.*## ' '/^[a-z%-]+:.*## / { sub(/%/, "AREA", $$1); printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
	@echo && echo areas: $$(setup/runner/areas list)

setup: ## install missing packages, start a Docker Engine if none answers, prepare base images
	@setup/packages
	@setup/engine
	@setup/base-images

build: ## build target/debug/hoist
	cargo build --locked --bins

# For targets that only run the program: builds it if it is missing, but does not update it.
$(HOIST):
	cargo build --locked --bins

test: ## run cargo test, and each part of the mission once on real hosts
	@setup/run-tests default

test-%: ## run an area, its soak tests or a topic of tests/areas (make test-hosts)
	@setup/run-tests $*

test-bare: ## check in a minimal container that setup/ installs all programs that scripts and tests use
	@setup/run-tests bare

test-install: setup ## install the last commit with cargo and as a Debian package, and deploy with each
	@setup/test-install

test-full: ## run all areas but vm that have not passed for this source, and show a table
	@setup/run-tests full

test-soak: ## run the tests that repeat a behaviour under load, with many kills, or on a real clock
	@setup/run-tests soak

lint: ## check format, words, clippy, doc comments, shell scripts and dependencies
	@setup/packages fuzz
	@setup/lint

docs: ## update the files that are generated from the code
	HOIST_WRITE_DOCS=1 cargo test --locked --lib -- is_up_to_date

demo: ## run compose-examples/web-cache on three local hosts and request its page
	@setup/packages
	@setup/engine
# The images are prepared during the build.
	@setup/base-images & $(MAKE) --no-print-directory build && wait $$!
	$(DEMO) up
	@compose-examples/web-cache/visit
	@echo 'See the pool in your browser: $(DEMO) ui'

up: $(HOIST) ## apply the Compose file of the demo
	$(DEMO) up

scale: $(HOIST) ## set the number of replicas of the demo's page (make scale N=3)
	$(DEMO) scale web=$(N)
	@compose-examples/web-cache/visit

upgrade: $(HOIST) ## build version 2 of the demo's page and deploy it (make up returns to version 1)
	WEB_VERSION=2 $(DEMO) up --build
	@compose-examples/web-cache/visit

visit: ## request the demo's page from every host
	@compose-examples/web-cache/visit

down: $(HOIST) ## remove the demo's services, keep hosts and data
	$(DEMO) down

demo-down: $(HOIST) ## remove the demo with its data and hosts
	$(DEMO) down -v --hosts

install: ## install Hoist, its manual pages and completions (make install PREFIX=~/.local)
	cargo build --locked --release --package hoist
	@setup/install-files $(BUILT)/release/hoist $(DESTDIR)$(PREFIX)

dist: ## build the files of a release in target/dist
	@if [ "$$(uname -s)" = Linux ]; then setup/packages dist; fi
	@setup/dist

include setup/tools.mk
