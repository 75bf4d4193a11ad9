# The targets for occasional work: long simulations, comparisons with other tools, fuzzing and
# benchmarks. The Makefile includes this file.

SECONDS ?= 600

.PHONY: simulate simulated-waits planted-bugs record-version parity-table check-catalogue compare-compose fuzz bench bench-loader bench-placement bench-traffic

simulate: ## run commands on a simulated pool with faults (SEEDS=2000 FIRST_SEED=0 SCENARIO=Drain)
	SEEDS=$${SEEDS:-2000} cargo test --locked --profile fast --test simulation seeds::invariants_hold -- --nocapture

simulated-waits: ## list the waits and retries of hoist-deploy that the simulation does not reach
	@setup/packages waits
	@setup/simulated-waits

planted-bugs: ## check that the simulation finds seven bugs that are planted in a copy of the sources
	@setup/planted-bugs

record-version: ## record what this version stores in a pool, for the tests of later versions
	cargo test --locked --test simulation --no-run
# In its own PID namespace, the holder of the recorded locks is unknown to this machine too.
	unshare --map-root-user --pid --fork --mount-proc cargo test --locked --test simulation record_this_version -- --ignored

parity-table: setup ## compare the options with those of docker compose and update their table
	HOIST_WRITE_DOCS=1 cargo test --locked --test areas everyday::parity::

check-catalogue: ## import and check all Rancher stacks and Heat templates below FOLDER
	cargo run --locked -p hoist-import --example catalogue -- $(FOLDER)

compare-compose: build ## compare hoist config with docker compose on the files below FOLDER, and on mutations
	@crates/compose/tools/compare $(HOIST) $(FOLDER)

fuzz: ## fuzz the loader, import, .env and the requests of viewers, each for SECONDS (make fuzz SECONDS=600)
	@setup/packages fuzz
	@setup/fuzz $(SECONDS)

bench: setup ## compare Hoist with other tools and update their figures (PARTS="images hosts")
	cargo build --locked --release --package hoist
	@setup/bench $(BUILT)/release/hoist $(PARTS)

bench-loader: ## compare loading times with docker compose and update their figures
	@setup/packages
	cargo build --locked --release --package hoist
	@setup/bench-loader $(BUILT)/release/hoist

bench-placement: ## measure the placement of many replicas and update their figures
	@setup/packages
	@setup/bench-placement

bench-traffic: setup ## measure what counting requests costs and update its figures
	@setup/bench-traffic
