# Builds, tests and demonstrates Hoist. `make help` lists the targets. Most of them install missing
# packages first, so that they also work on a new machine.
# Only the benchmarks, `install` and `dist` use a release build. The tests need the debug build
# anyway, and Hoist spends most of its time waiting for hosts and engines.

# The folder in which Cargo puts its build output.
BUILT := $(or $(CARGO_TARGET_DIR),target)
HOIST := $(BUILT)/debug/hoist
DEMO := $(HOIST) -f compose-examples/web-cache/compose.yaml
N ?= 3
SECONDS ?= 600
PREFIX ?= /usr/local

.DEFAULT_GOAL := help
.PHONY: docs help setup build test test-full test-fast test-openstack test-bare test-vm test-membership test-lost-hosts test-power-loss test-simulated-outages test-host-updates test-rotation test-killed-upgrades test-all-attributes test-cloud-changes demo up scale upgrade visit down demo-down install dist lint bench bench-loader bench-placement fuzz

help: ## list all targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

setup: ## install missing packages, start a Docker Engine if none answers, prepare base images
	@setup/packages
	@setup/engine
	@setup/base-images

build: ## build target/debug/hoist
	cargo build --locked

# For targets that only run the program: builds it if it is missing, but does not update it.
$(HOIST):
	cargo build --locked

test: ## run the tests, many on real engines and local hosts
	@setup/packages
	@setup/engine
	@setup/run-tests default

test-full: ## also run the larger examples and some other slow tests
	@setup/packages
	@setup/engine
	@setup/run-tests full

test-openstack: ## run the tests on a real OpenStack, which they start on this machine
	@setup/packages
	@setup/engine
	@setup/run-tests openstack

test-bare: ## check in a minimal container that setup/ installs all programs that scripts and tests use
	@setup/packages
	@setup/engine
	@setup/bare-root setup/test-bare

test-vm: ## test bootstrap, the routing mesh, reboots and faults on virtual machines (two hours)
	@setup/packages
	@tests/virtual-machines/packages
	@setup/engine
	@setup/run-tests vm

test-fast: ## run the tests that need no Docker Engine
	@setup/run-tests fast

.PHONY: simulate simulated-waits planted-bugs
simulate: ## run commands on a simulated pool with faults (SEEDS=2000 FIRST_SEED=0 SCENARIO=Drain)
	SEEDS=$${SEEDS:-2000} cargo test --locked --profile fast --test simulation seeds::invariants_hold -- --nocapture

simulated-waits: ## list the waits and retries of crates/deploy/src that the simulation does not reach
	@setup/packages waits
	@setup/simulated-waits

.PHONY: record-version
record-version: ## record what this version stores in a pool, for the tests of later versions
	cargo test --locked --test simulation --no-run
# In its own PID namespace, the holder of the recorded locks is unknown to this machine too.
	unshare --map-root-user --pid --fork --mount-proc cargo test --locked --test simulation record_this_version -- --ignored

planted-bugs: ## check that the simulation finds five bugs that are planted in a copy of the sources
	@setup/planted-bugs

demo: setup build ## run compose-examples/web-cache on three local hosts and request its page
	$(DEMO) up
	@compose-examples/web-cache/visit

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
	cargo build --locked --release
	@setup/install-files $(BUILT)/release/hoist $(DESTDIR)$(PREFIX)

dist: ## build the files of a release in target/dist
	@setup/packages dist
	@setup/dist

docs: ## update the files that are generated from the code
	HOIST_WRITE_DOCS=1 cargo test --locked --lib -- is_up_to_date

.PHONY: parity-table
parity-table: setup ## compare the options with those of docker compose and update docs/compose-parity.md
	HOIST_WRITE_DOCS=1 cargo test --locked --test everyday parity::

lint: ## check format, words, clippy, doc comments, shell scripts and dependencies
	@setup/packages fuzz
	@setup/lint

test-membership: ## add, remove, promote and demote hosts; kill and repeat each command (ROUNDS=10 HOSTS=3)
	@setup/packages
	@setup/engine
	@setup/run-tests membership

test-lost-hosts: ## kill the host of the leader and another host under load, repeatedly (ROUNDS=10)
	@setup/packages
	@setup/engine
	@setup/run-tests lost-hosts

test-power-loss: ## cut the power or the network of hosts, and compare commands with the engines
	@setup/packages
	@setup/engine
	@setup/run-tests power-loss

test-simulated-outages: ## compare dead hosts, partitions and a lost quorum on simulated and real engines
	@setup/packages
	@setup/engine
	@setup/run-tests simulated-outages

test-host-updates: ## change ports, certificates, engines and images of hosts under load, and reboot them
	@setup/packages
	@setup/engine
	@setup/run-tests host-updates

.PHONY: test-host-patches test-package-managers
test-host-patches: ## update engines and reboot hosts under load, with ROUNDS kills each (default 20)
	@setup/packages
	@setup/engine
	@setup/run-tests host-patches

test-package-managers: ## run the scripts that install and update packages with apt, dnf and zypper
	@setup/packages
	@setup/engine
	@setup/run-tests package-managers

.PHONY: test-doctor
test-doctor: ## plant faults in a pool and check that `hoist doctor` names each; ROUNDS=20 by default
	@setup/packages
	@setup/engine
	@setup/run-tests doctor

.PHONY: test-overlay-networks
test-overlay-networks: ## check the MTU and the addresses of overlay networks on hosts that drop large packets
	@setup/packages
	@setup/engine
	@setup/run-tests overlay-networks

.PHONY: test-survive test-drill
test-survive: ## kill a host under ten random projects, and compare the result with `hosts survive`
	@setup/packages
	@setup/engine
	@setup/run-tests survive

test-drill: ## run a drill twice with one seed, interrupt one and kill one
	@setup/packages
	@setup/engine
	@setup/run-tests drill

.PHONY: test-backups
test-backups: ## save a pool with two projects, and restore it onto other hosts
	@setup/packages
	@setup/engine
	@setup/run-tests backups

.PHONY: test-logs
test-logs: ## follow the logs of 50 replicas on three hosts for five minutes
	@setup/packages
	@setup/engine
	@setup/run-tests logs

test-rotation: ## rotate the CA and the keys of hosts under load, with 20 kills
	@setup/packages
	@setup/engine
	@setup/run-tests rotation

test-killed-upgrades: ## kill commands that change services, 28 times per round (ROUNDS=10)
	@setup/packages
	@setup/engine
	@ROUNDS=$${ROUNDS:-10} setup/run-tests killed-upgrades

test-all-attributes: ## deploy and change all attributes on the engines of Debian 12, 13 and unstable
	@setup/packages
	@setup/engine
	@setup/run-tests all-attributes

.PHONY: test-image-stores
test-image-stores: ## build and copy images on engine 28, with the classic and the containerd image store
	@setup/packages
	@setup/engine
	@setup/run-tests image-stores

test-cloud-changes: ## change each key of x-openstack, and cloud resources by hand, on a running pool
	@setup/packages
	@setup/engine
	@setup/run-tests openstack --run-ignored only

.PHONY: check-catalogue compare-compose
check-catalogue: ## import and check all Rancher stacks and Heat templates below FOLDER
	cargo run --locked -p hoist-import --example catalogue -- $(FOLDER)

compare-compose: build ## compare hoist config with docker compose on the files below FOLDER, and on mutations
	@crates/compose/tools/compare $(HOIST) $(FOLDER)

fuzz: ## fuzz the loader, import and the .env parser, each for SECONDS (make fuzz SECONDS=600)
	@setup/packages fuzz
	@setup/fuzz $(SECONDS)

bench: setup ## compare Hoist with Docker's own tools and update docs/benchmarks.md (PARTS="images hosts")
	cargo build --locked --release
	@setup/bench $(BUILT)/release/hoist $(PARTS)

bench-loader: ## compare loading times with docker compose and update docs/benchmarks.md
	@setup/packages
	cargo build --locked --release
	@setup/bench-loader $(BUILT)/release/hoist

bench-placement: ## measure the placement of many replicas and update docs/benchmarks.md
	@setup/packages
	@setup/bench-placement
