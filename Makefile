# Everything about this project starts here: `make help`. CI calls nothing but these targets.
#
# Needed: Go 1.26, Python 3.11, JDK 17 with Maven 3.8, Node 20.19 or later ones, and a C compiler for the race
# detector only. Tools are built from pinned modules below tools/ into .bin, Python's into sdk-python/.venv;
# nothing is installed on the machine but Chromium for the tests of the TypeScript SDK, and what the
# benchmarks of others need (bench-peers).

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.DELETE_ON_ERROR:

# A clone that belongs to somebody else (root in a container) must build too. What is built for the binaries
# serves the tests and linters as well, since all have the same flags.
export GOFLAGS := -buildvcs=false -trimpath $(GOFLAGS)

VERSION := $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)
MODULES := $(patsubst %/go.mod,%,$(sort $(wildcard */go.mod sdk-go/*/go.mod server/*/go.mod examples/*/go.mod)))
BUF     := .bin/buf
TOOL    := GOWORK=off go -C tools
ROOT    := $(CURDIR)
# The compiler and the linter take a seventh to a quarter less time if they collect their garbage less often.
ROOMY   := GOGC=400
LINT    := $(ROOMY) $(ROOT)/.bin/golangci-lint run --allow-parallel-runners --config $(ROOT)/.golangci.yml

## Try it

.PHONY: build
build: ## Build bin/holdfast, the one binary: server and command line.
	@mkdir -p bin
	go -C server build -ldflags "-X main.version=$(VERSION)" -o $(ROOT)/bin/holdfast ./cmd/holdfast

.PHONY: run
run: build ## Start a durable node on 127.0.0.1:7480 with its data in ./holdfast-data; Ctrl-C stops it.
	@bin/holdfast dev --dir holdfast-data --client-port 7480

## Check it

# $(call beside,SOME,OTHERS,NICENESS) makes SOME while the OTHERS are made, shows their output afterwards, and fails if any has.
beside = mkdir -p .cache; failed=; \
	nice -n $(3) $(MAKE) --no-print-directory $(1) > .cache/$(firstword $(1)).txt 2>&1 & some=$$!; \
	$(MAKE) --no-print-directory $(2) || failed=yes; \
	wait $$some || failed=yes; cat .cache/$(firstword $(1)).txt; [[ -z $$failed ]]

# Tests wait a lot, for leases and elections: the linter of Go and the plugins of buf are built with what they leave of
# the processors. What is generated is checked last, when nobody compiles it.
.PHONY: test
test: setup ## Everything that has to hold before a change goes in.
	@$(call beside,ts-lint,check-breaking check-tidy python-lint java-lint docs-check clauses,0)
	@$(call beside,lint plugins,test-only,19)
	@$(MAKE) --no-print-directory check-generate

# Clusters under faults wait most of all. The server is built first, or two tests would compile it at the same time.
.PHONY: test-only
test-only: chaos-build unit ## The tests of `make test`, without its linters and checks.
	@$(call beside,chaos-quick,test-sdks,0)

# The check of Java's package compiles against a repository of its own, after which the driver would have all compiled once more.
.PHONY: test-sdks
test-sdks: python-docs python-test python-package ts-test java-driver java-test conformance-core openapi-test ## Tests of the four SDKs and the OpenAPI document, and the core conformance cases.

.PHONY: setup
setup: ## Build buf, and fetch meanwhile what the other languages need.
	@$(MAKE) --no-print-directory python-setup ts-packages java-setup .bin/protoc-java $(CHROMIUM) & fetched=$$!; \
	$(MAKE) --no-print-directory $(BUF); wait $$fetched

.PHONY: unit
unit: ## Tests of every module and of the tools; lint vets them.
	@for module in $(MODULES); do \
		echo "== $$module"; \
		(cd $$module && go test -vet=off ./...); \
	done
	@echo "== tools/project"; $(TOOL)/project test ./...

# The race detector of Go 1.26 crashes when two threads fire timers of one synctest bubble at the same time
# (golang/go#78156), so packages whose tests have bubbles get one thread. It judges by the order that the program
# ensures, and finds races there too; whole servers with their clients are tested in packages that get all threads.
IMPORTS := go list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' ./...
RACE    := CGO_ENABLED=1 xargs -r go test -race -count=1
race     = $(IMPORTS) | awk '!/testing\/synctest/ { print $$1 }' | $(RACE); \
           $(IMPORTS) | awk '/testing\/synctest/ { print $$1 }' | $(RACE) -cpu 1

.PHONY: test-race
test-race: ## The same tests under the race detector (needs a C compiler).
	@for module in $(MODULES); do \
		echo "== $$module"; \
		(cd $$module; $(race)); \
	done
	@for module in tools/project conformance/bench; do \
		echo "== $$module"; \
		(cd $$module; export GOWORK=off; $(race)); \
	done

.PHONY: race10
race10: ## test-race ten times in a row.
	@for round in 1 2 3 4 5 6 7 8 9 10; do echo "round $$round of 10"; $(MAKE) --no-print-directory test-race; done

.PHONY: check-tidy
check-tidy: ## Every module names what it needs by itself, not only in the workspace.
	@for module in $(MODULES); do (cd $$module && GOWORK=off go mod tidy -diff); done

.PHONY: lint
lint: .bin/golangci-lint $(BUF) ## golangci-lint on every module, buf lint and format on the contract.
	@# One run for the workspace: a run for each module would study again all that they have in common.
	GOWORK=$(ROOT)/go.work $(LINT) $(MODULES:%=./%/...)
	cd tools/project && GOWORK=off $(LINT)
	$(BUF) lint
	$(BUF) format --diff --exit-code

.PHONY: docs-check
docs-check: ## Links, snippets, make targets and clause numbers named in pages and code.
	@$(TOOL)/project run ./docscheck $(ROOT) \
		$$(git ls-files --cached --others --exclude-standard -- '*.md' '*.go' '*.proto' '*/testdata/*.txt*' | xargs ls -d 2>/dev/null)

.PHONY: clauses
clauses: ## List the clauses of SEMANTICS that no test names, or no mutant breaks; none is what we want.
	@$(TOOL)/project run ./clauses $(ROOT)

.PHONY: mutants-core
mutants-core: ## Break the lock table clause by clause and see that its tests notice.
	@$(TOOL)/project run ./mutants -run ^locktable/ $(ROOT)

.PHONY: mutants-faults
mutants-faults: ## Break the server in the ways that faults would show, and see that the simulation notices (10 minutes).
	@$(TOOL)/project run ./mutants -run ^cluster/ $(ROOT)

## Take your time

ROUNDS   ?= 200
LEASES   ?= 30
COMMANDS ?= 10000000
FUZZTIME ?= 1m
LOAD     ?= 10m

.PHONY: crash
crash: ## Kill -9 a node of a cluster of real processes, ROUNDS=200 times, under load.
	go -C server test ./test/crash -run TestKillRounds -count=1 -v -timeout 0 -args -rounds $(ROUNDS)

.PHONY: lateness
lateness: ## How late locks end that nobody renews, LEASES=30 times in each situation (5 minutes).
	go -C server test ./test/crash -run TestLateness -count=1 -v -timeout 0 -args -leases $(LEASES)

.PHONY: sim
sim: ## Live through ROUNDS=200 simulated clusters with every fault of the menu, on virtual time.
	go -C server test ./test/sim -run 'TestWorlds|TestPlainLocks|TestTheRest' -count=1 -v -timeout 0 -args -rounds $(ROUNDS)

.PHONY: sim-leaders
sim-leaders: CHANGES = 10000
sim-leaders: ## Simulated clusters until their leader has changed CHANGES=10000 times (10 minutes).
	go -C server test ./test/sim -run TestWorlds -count=1 -v -timeout 0 -args -leaders $(CHANGES)

.PHONY: chaos-build
chaos-build: build
	go -C server build -o $(ROOT)/bin/ ./test/cmd/holdfast-chaos
	@# What cannot be had is no error: the faults that need it are then reported as not possible.
	@which strace iptables-legacy > /dev/null || { [[ $$(id -u) == 0 && -e /etc/debian_version ]] && \
		timeout 60 apt-get update -qq && DEBIAN_FRONTEND=noninteractive \
		timeout 60 apt-get install -qq --no-install-recommends strace iptables > /dev/null 2>&1; } || true

CHAOS := bin/holdfast-chaos run --pictures .cache/chaos

.PHONY: chaos-quick
chaos-quick: chaos-build ## Real clusters under the main faults of a fixed seed, then under others (3 minutes).
	$(CHAOS) --minutes 1 --seed 1 --faults kill-leader,kill-all,pause-leader,pause-client,partition,partition-one-way,replies-lost
	$(CHAOS) --minutes 1 --faults kill-follower,transfer-storm,power-loss-all,disk-error,disk-stall,network-loss,requests-doubled

.PHONY: chaos-failpoints
chaos-failpoints: TIMES = 50
chaos-failpoints: chaos-build ## Nodes that kill themselves between two steps, TIMES=50 times at each of some 40 places, for MINUTES=60 at most.
	go -C server build -tags failpoints -o $(ROOT)/bin/holdfast-failpoints ./cmd/holdfast
	$(CHAOS) --minutes $(MINUTES) --times $(TIMES) --hold 100ms --calm 200ms --server bin/holdfast-failpoints --failpoints --faults kill-at-failpoint

.PHONY: chaos-power
chaos-power: TIMES = 100
chaos-power: chaos-build ## Cut the power of all nodes at once, TIMES=100 times, for MINUTES=60 at most.
	$(CHAOS) --minutes $(MINUTES) --times $(TIMES) --hold 100ms --calm 1500ms --faults power-loss-all

.PHONY: chaos-leaders
chaos-leaders: TIMES = 25
chaos-leaders: chaos-build ## Hand over the leadership of real clusters all the time, TIMES=25 times 5 s, for MINUTES=60 at most.
	$(CHAOS) --minutes $(MINUTES) --times $(TIMES) --hold 10s --faults transfer-storm

MINUTES ?= 60
.PHONY: chaos
chaos: chaos-build ## Real clusters under every fault of the menu, for MINUTES=60.
	$(CHAOS) --minutes $(MINUTES)

.PHONY: model
model: ## Compare the lock table with its model, COMMANDS=10000000 of random worlds, on all cores (15 to 40 minutes on two).
	go -C server test ./test/modelcheck -run TestTableAndModelAgree -count=1 -v -timeout 0 -args -commands $(COMMANDS) \
		-shards $$(getconf _NPROCESSORS_ONLN)

.PHONY: leader
leader: ## See that full load moves no leader for LOAD=10m; wants a machine that does nothing else.
	go -C server test ./internal/raftnode -tags soak -run TestLeaderStaysUnderFullLoad -count=1 -v -timeout 0 -args -leader-load $(LOAD)

.PHONY: flips
flips: BITS = 1000
flips: ## Flip BITS=1000 bits of a killed node's files, and half as many of a stopped one's, one at a time.
	go -C server test ./internal/raftnode -run TestFlippedBitAnywhere -count=1 -v -timeout 0 -args -flips $(BITS)

.PHONY: fuzz
fuzz: ## Every fuzz test for FUZZTIME=1m.
	@# Go would shrink each input that reaches new code for up to a minute, and try nothing else meanwhile.
	@grep -rl --include='*_test.go' '^func Fuzz' $(MODULES) | while read -r file; do \
		for name in $$(grep -ho '^func Fuzz[A-Za-z0-9_]*' "$$file" | cut -c6-); do \
			echo "== $$(dirname "$$file") $$name"; \
			go test -C "$$(dirname "$$file")" . -run '^$$' -fuzz "^$$name\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 0 -timeout 0; \
		done; \
	done

.PHONY: soak
soak: crash lateness sim sim-leaders chaos-quick chaos-failpoints chaos-power chaos-leaders chaos model leader flips fuzz ## All of these.

## Measure it

BENCH := GOWORK=off go -C conformance/bench
COUNT ?= 6
ONLY  ?= .

.PHONY: bench
bench: build .bin/bench ## Measure all targets with real servers, and write docs/benchmarks/README.md (20 to 26 minutes, by the processor).
	.bin/bench run

.PHONY: bench-quick
bench-quick: build .bin/bench ## The main ratios against the bare limits, on the terminal (2 minutes).
	.bin/bench run -quick

.PHONY: bench-leaders
bench-leaders: build .bin/bench ## Leaders that fall silent, and a hot lock whose leader changes or cannot be called, on the terminal (7 minutes).
	.bin/bench run -only leaders

.PHONY: bench-failover
bench-failover: conformance-drivers ## How soon each SDK and the CLI resume after the leader is frozen; fails above 1.5 s (2 minutes).
	go -C conformance build -o $(ROOT)/.bin/ ./cmd/failover-bench
	.bin/failover-bench -sdk $(CONFORMANCE_SDKS)

.PHONY: bench-peers
bench-peers: build .bin/bench .bin/etcd ## The same locks with etcd, ZooKeeper and Redis; installs the last two (Debian; 19 minutes).
	conformance/bench/install-peers.sh
	.bin/bench peers

.PHONY: bench-go
bench-go: .bin/benchstat ## Go benchmarks that match ONLY=. (all take 15 minutes), COUNT=6 times, through benchstat; with AGAINST=HEAD in turns with that revision.
	@conformance/bench/go-benchmarks.sh '$(COUNT)' '$(ONLY)' '$(AGAINST)'

.PHONY: go-bench
go-bench: ## What batching brings the Go SDK, against a server of its own; fails below five times.
	go -C sdk-go/integration test . -run '^$$' -bench Batching -benchtime 1x

.PHONY: bench-check
bench-check: .bin/golangci-lint ## Tests and lint of the benchmarks' own module, which `make test` leaves alone.
	$(BENCH) vet ./...
	$(BENCH) test ./...
	cd conformance/bench && GOWORK=off $(LINT)

.PHONY: .bin/bench
.bin/bench:
	$(BENCH) build -o $(ROOT)/$@ .

# A module of its own: what the server of etcd needs must not decide about what the bare Raft is built with.
.bin/etcd: conformance/bench/etcd/go.mod conformance/bench/etcd/go.sum
	GOWORK=off go -C conformance/bench/etcd build -o $(ROOT)/$@ go.etcd.io/etcd/server/v3

## Python

PYTHON ?= python3
VENV   := sdk-python/.venv

.PHONY: python-setup
python-setup: $(VENV)/ready ## Make sdk-python/.venv with the pinned tools (PYTHON=python3, 3.11 or later).

$(VENV)/ready: sdk-python/requirements-dev.txt sdk-python/pyproject.toml
	$(PYTHON) -m venv --clear $(VENV)
	$(VENV)/bin/pip install --quiet --disable-pip-version-check -r sdk-python/requirements-dev.txt
	$(VENV)/bin/pip install --quiet --disable-pip-version-check --no-deps --no-build-isolation -e sdk-python
	@touch $@

.PHONY: python-test
python-test: build python-setup ## Tests of the Python SDK, most of them against a real server.
	cd sdk-python && .venv/bin/python -m pytest -q

.PHONY: python-lint
python-lint: python-setup $(BUF) ## ruff and mypy on the Python SDK; its generated messages are up to date.
	cd sdk-python && .venv/bin/ruff check . && .venv/bin/ruff check --config pyproject.toml --ignore T20 ../examples && \
	.venv/bin/ruff check --config pyproject.toml --extend-exclude gen ../conformance/drivers/python && \
	.venv/bin/ruff check --config pyproject.toml ../conformance/openapi && \
	.venv/bin/ruff format --check src && .venv/bin/mypy && .venv/bin/mypy tests/types_public.py
	@before=$$(mktemp -d) && trap "rm -rf $$before" EXIT && \
	cp -r --parents $(PYTHON_GENERATED) $$before && $(MAKE) --no-print-directory python-generate && \
	for path in $(PYTHON_GENERATED); do diff -r -x __pycache__ $$before/$$path $$path; done

PYTHON_GENERATED := sdk-python/src/holdfast/_gen conformance/drivers/python/gen

.PHONY: python-generate
python-generate: python-setup $(BUF) ## Regenerate the messages of the Python SDK and of its driver.
	$(BUF) generate proto --path proto/holdfast/v1 --template sdk-python/buf.gen.yaml
	$(BUF) generate proto --path proto/holdfast/conformance/v1 --template conformance/drivers/python/buf.gen.yaml

conformance-drivers: python-setup

.PHONY: python-package
python-package: build python-setup ## The wheel of the Python SDK, built, and used in a clean environment (asks PyPI).
	cd sdk-python && .venv/bin/python -m pytest -q -m package

.PHONY: python-docs
python-docs: python-setup ## API pages of the Python SDK, into sdk-python/.docs; a warning is an error.
	cd sdk-python && rm -rf .docs && \
	.venv/bin/python -W error -m pdoc -o .docs holdfast holdfast.fence holdfast.testing

.PHONY: python-bench
python-bench: build python-setup ## What batching brings the Python SDK, and what many held locks cost it; fails below five times, or half.
	cd sdk-python && HOLDFAST_BIN=$(ROOT)/bin/holdfast .venv/bin/python bench.py

PYTHONS ?= 3.10 3.11 3.12 3.13 3.14

.PHONY: python-versions
python-versions: build python-setup ## Types and dependencies for each of PYTHONS, and the tests on those that are installed (asks PyPI).
	@cd sdk-python && rm -rf dist && .venv/bin/pip wheel --quiet --no-deps --no-build-isolation -w dist . && \
	for version in $(PYTHONS); do \
		echo "== Python $$version" && \
		.venv/bin/pip install --quiet --disable-pip-version-check --dry-run --ignore-installed --only-binary :all: \
			--python-version $$version --target dist/none dist/holdfast_client-*.whl && \
		.venv/bin/mypy --python-version $$version || exit 1; \
		python$$version -c "" 2> /dev/null || { echo "no python$$version: no tests"; continue; }; \
		env=$(ROOT)/.cache/python$$version && python$$version -m venv --clear $$env && \
		$$env/bin/pip install --quiet --disable-pip-version-check $$(echo dist/holdfast_client-*.whl)[otel] \
			opentelemetry-sdk pytest pytest-asyncio fastapi gevent gunicorn uvicorn && \
		$$env/bin/python -m pytest -q || exit 1; \
	done

## TypeScript

CHROMIUM ?= /usr/bin/chromium
TS_READY := sdk-ts/node_modules/ready
# What a build writes last.
TS_BUILT := sdk-ts/dist/cjs/package.json

.PHONY: ts-packages
ts-packages: $(TS_READY)

.PHONY: ts-setup
ts-setup: $(TS_BUILT) ## Install the pinned packages of the TypeScript SDK, and build it (Node 20.19 or later).

# The directories are among the sources: they tell of a file that has gone.
$(TS_BUILT): $(TS_READY) $(wildcard sdk-ts/tsconfig*.json) $(shell find sdk-ts/src)
	cd sdk-ts && npm run --silent build

$(TS_READY): sdk-ts/package.json sdk-ts/package-lock.json
	cd sdk-ts && npm ci --silent --ignore-scripts --no-audit --no-fund
	@touch $@

# The browser of the tests; as root on Debian it is installed, elsewhere name one: CHROMIUM=/path/to/it.
$(CHROMIUM):
	apt-get update -qq
	DEBIAN_FRONTEND=noninteractive apt-get install -qq --no-install-recommends chromium > /dev/null

.PHONY: ts-test
ts-test: build ts-setup $(CHROMIUM) ## Tests of the TypeScript SDK: real servers, a real browser, the packed package, examples.
	cd sdk-ts && CHROMIUM=$(CHROMIUM) npm run --silent test

.PHONY: ts-lint
ts-lint: ts-driver $(BUF) ## tsc and eslint on the TypeScript SDK and its driver, publint on its package; its generated messages are up to date.
	cd sdk-ts && npm run --silent lint
	@fresh=$$(mktemp -d) && trap "rm -rf $$fresh $$fresh.yaml" EXIT && \
	sed "s|out: sdk-ts/src/gen|out: $$fresh|" sdk-ts/buf.gen.yaml > $$fresh.yaml && \
	$(BUF) generate proto --path proto/holdfast/v1 --template $$fresh.yaml && \
	diff -r $$fresh sdk-ts/src/gen

.PHONY: ts-generate
ts-generate: ts-setup $(BUF) ## Regenerate the messages of the TypeScript SDK.
	$(BUF) generate proto --path proto/holdfast/v1 --template sdk-ts/buf.gen.yaml

.PHONY: ts-driver
ts-driver: ts-setup $(BUF) ## Build the driver of the TypeScript SDK for the conformance runner.
	$(BUF) generate proto --path proto/holdfast/conformance/v1 --template conformance/drivers/ts/buf.gen.yaml
	cd sdk-ts && npm run --silent driver

conformance-drivers: ts-driver

.PHONY: ts-docs
ts-docs: ts-setup ## Pages of the TypeScript API, into sdk-ts/docs.
	cd sdk-ts && npm run --silent docs

.PHONY: ts-bench
ts-bench: build ts-setup ## What batching brings in the TypeScript SDK, and what many held locks cost it, against a server of its own.
	cd sdk-ts && HOLDFAST_BIN=$(ROOT)/bin/holdfast npm run --silent bench

## Java

# Even without colours Maven would end them, in whatever terminal or file it writes to.
export MAVEN_OPTS += -Djansi.noreset=true
# Maven is done before the JVM's second compiler could pay, which takes half of its time. Tests have a JVM of their own.
export MAVEN_OPTS += -XX:TieredStopAtLevel=1
MVN          := mvn -q -B -C -f sdk-java/pom.xml
JAVA_GEN     := sdk-java/holdfast-client/src/gen/java
PROTOC_JAVA  := $(shell sed -n 's|.*<protobuf.version>\(.*\)</protobuf.version>.*|\1|p' sdk-java/pom.xml)
PROTOC_FOR   := $(subst Darwin,osx,$(subst Linux,linux,$(shell uname -s)))-$(subst aarch64,aarch_64,$(subst arm64,aarch_64,$(shell uname -m)))
# A newer JDK, for the tests on virtual threads; without one they run on platform threads only.
export HOLDFAST_JAVA21 ?= $(firstword $(wildcard /usr/lib/jvm/*2[1-9]*/bin/java))

.PHONY: java-setup
java-setup: sdk-java/target/ready ## Fetch what the Java SDK is built with (JDK 17 or later, Maven 3.8 or later).

sdk-java/target/ready: $(wildcard sdk-java/pom.xml sdk-java/*/pom.xml)
	$(MVN) dependency:go-offline
	@mkdir -p $(@D) && touch $@

.PHONY: java-test
java-test: build java-setup ## Tests of the Java SDK, most of them against a real server.
	$(MVN) package
	@[[ -n "$$HOLDFAST_JAVA21" ]] || echo "no JDK 21 or later was found: nothing ran on virtual threads"
	sdk-java/check-package.sh

.PHONY: java-lint
java-lint: java-setup $(BUF) .bin/protoc-java ## javac with all warnings as errors, checkstyle; the generated messages are up to date.
	$(MVN) test-compile checkstyle:check
	@fresh=$$(mktemp -d) && trap "rm -rf $$fresh" EXIT && \
	sed "s|$(JAVA_GEN)|$$fresh/gen|" sdk-java/buf.gen.yaml > $$fresh/buf.gen.yaml && \
	$(BUF) generate proto --path proto/holdfast/v1 --template $$fresh/buf.gen.yaml && \
	diff -r $$fresh/gen $(JAVA_GEN)

.PHONY: java-docs
java-docs: java-setup ## Javadoc of the Java SDK into sdk-java/holdfast-client/target/reports; every gap is an error.
	$(MVN) compile javadoc:javadoc

.PHONY: java-bench
java-bench: build java-setup ## What batching brings in the Java SDK, and what many held locks cost it (a minute).
	$(MVN) test -Dtest=Bench -Dmaven.test.redirectTestOutputToFile=false -Dsurefire.failIfNoSpecifiedTests=false

.PHONY: java-driver
java-driver: java-setup $(BUF) .bin/protoc-java ## Build the driver of the Java SDK for the conformance runner.
	$(BUF) generate proto --path proto/holdfast/conformance/v1 --template conformance/drivers/java/buf.gen.yaml
	$(MVN) -Pdriver package -DskipTests

conformance-drivers: java-driver

.PHONY: java-generate
java-generate: $(BUF) .bin/protoc-java ## Regenerate the messages of the Java SDK.
	$(BUF) generate proto --path proto/holdfast/v1 --template sdk-java/buf.gen.yaml

.bin/protoc-java: sdk-java/pom.xml
	@mkdir -p .bin/protoc-download
	$(MVN) -N dependency:copy -Dartifact=com.google.protobuf:protoc:$(PROTOC_JAVA):exe:$(PROTOC_FOR) \
		-DoutputDirectory=$(ROOT)/.bin/protoc-download -Dmdep.overWriteReleases=true
	@mv .bin/protoc-download/protoc-*.exe $@ && chmod +x $@ && touch $@ && rmdir .bin/protoc-download

## Conformance

# Every driver that is there; a section above may add what it needs: `conformance-drivers: python-setup`.
comma := ,
space := $(subst ,, )
CONFORMANCE_SDKS ?= $(subst $(space),$(comma),$(patsubst conformance/drivers/%/run,%,$(wildcard conformance/drivers/*/run)))
CONFORMANCE      := bin/holdfast-conformance run --sdk $(CONFORMANCE_SDKS)
TIME_SCALE       ?= 2

.PHONY: conformance-build
conformance-build: build ## Build bin/holdfast-conformance and the driver of the Go SDK.
	go -C conformance build -o $(ROOT)/bin/ ./cmd/holdfast-conformance
	go -C conformance build -o $(ROOT)/bin/driver-go ./drivers/go

.PHONY: conformance-drivers
conformance-drivers: conformance-build

.PHONY: conformance
conformance: conformance-drivers ## All cases on 1 and 3 nodes, with all pairs of SDKs; results in .cache/conformance.
	bin/holdfast-conformance clauses docs/reference/semantics.md
	$(CONFORMANCE) --nodes 1,3 --time-scale $(TIME_SCALE) --out .cache/conformance

.PHONY: conformance-full
conformance-full: ROUNDS = 3
conformance-full: conformance-drivers ## The same ROUNDS=3 times in a row, without a single flake (45 minutes each at most).
	@for round in $$(seq $(ROUNDS)); do \
		echo "== round $$round of $(ROUNDS)"; \
		$(CONFORMANCE) --nodes 1,3 --time-scale $(TIME_SCALE) --out .cache/conformance/round-$$round; \
	done

.PHONY: conformance-core
conformance-core: conformance-drivers ## The core cases and those of TLS, each SDK in each part, on one node (100 s).
	$(CONFORMANCE) --level core --pairs=false --time-scale $(TIME_SCALE) --out .cache/conformance
	$(CONFORMANCE) --only '^tls/' --pairs=false --time-scale $(TIME_SCALE) --out .cache/conformance/tls

FAULTS ?= .
.PHONY: conformance-faults
conformance-faults: conformance-drivers ## Break the SDKs on purpose and see that a case notices (FAULTS=regexp).
	@$(TOOL)/project run ./mutants -run '^(go|python|java|ts)/' $(ROOT)

## Generate

.PHONY: generate
generate: $(BUF) plugins ## Regenerate all that is generated: Go code, OpenAPI, the page of errors.
	$(BUF) generate
	$(MAKE) --no-print-directory openapi
	$(BUF) build --as-file-descriptor-set -o -#format=json | $(TOOL)/project run ./errorsdoc > docs/reference/errors.md

.PHONY: openapi
openapi: $(BUF) .bin/protoc-gen-connect-openapi ## Regenerate docs/reference/openapi from the public services.
	$(BUF) generate --template buf.gen.openapi.yaml
	$(TOOL)/project run ./openapi $(ROOT)/docs/reference/openapi/holdfast.v1.yaml $(ROOT)/proto/openapi.patch.yaml

OPENAPI_VENV := .cache/openapi-venv

.PHONY: openapi-test
openapi-test: build $(OPENAPI_VENV)/ready ## Validate real responses against docs/reference/openapi with Schemathesis.
	cd $(OPENAPI_VENV) && bin/python -B -m pytest -q -p no:cacheprovider $(ROOT)/conformance/openapi

$(OPENAPI_VENV)/ready: conformance/openapi/requirements.txt
	$(PYTHON) -m venv $(OPENAPI_VENV)
	$(OPENAPI_VENV)/bin/pip install --quiet --disable-pip-version-check -r $<
	@touch $@

GENERATED := proto/gen docs/reference/openapi docs/reference/errors.md

.PHONY: check-generate
check-generate: ## Regenerate, and fail if anything changed or was not committed.
	@before=$$(mktemp -d) && trap "rm -rf $$before" EXIT && \
	cp -r --parents $(GENERATED) $$before && \
	$(MAKE) --no-print-directory generate && \
	for path in $(GENERATED); do diff -r $$before/$$path $$path || stale=yes; done && \
	new=$$(git ls-files --others --exclude-standard -- $(GENERATED)) && \
	if [[ -n "$${stale:-}$$new" ]]; then \
		echo "generated files are not up to date: run 'make generate' and commit the result $$new" >&2; exit 1; \
	fi

IMAGE := proto/image.binpb

.PHONY: check-breaking
check-breaking: $(BUF) ## The contract breaks nothing that was released; a planted break must be noticed.
	$(BUF) breaking --against $(IMAGE)
	@copy=$$(mktemp -d) && trap "rm -rf $$copy" EXIT && \
	cp --parents -r buf.yaml proto/holdfast $$copy && \
	sed -i 's/uint64 session_id = 1;/string session_id = 1;/' $$copy/proto/holdfast/v1/session.proto && \
	if $(BUF) breaking $$copy --against $(IMAGE) > $$copy/out; then \
		echo "check-breaking: a planted break was not noticed" >&2; exit 1; \
	fi && \
	grep -q 'changed type from "uint64" to "string"' $$copy/out || { cat $$copy/out >&2; exit 1; }

.PHONY: release-image
release-image: $(BUF) ## Fix the contract as released; only a release does this.
	$(BUF) build -o $(IMAGE)

## Tools

# Tools are built without optimisation and without what a debugger needs, on the standard library as it is compiled for all
# else here. To build them takes far longer than they run; even the linter runs only a tenth longer for it.
BUILD_TOOL = GOWORK=off $(ROOMY) go -C $(<D) build -gcflags='all=-dwarf=false -N -l' -gcflags=std= -ldflags='-s -w' -o $(ROOT)/$@

.PHONY: tools
tools: $(BUF) plugins .bin/golangci-lint ## Build the pinned tools into .bin.

.PHONY: plugins
plugins: .bin/protoc-gen-go .bin/protoc-gen-connect-go .bin/protoc-gen-connect-openapi

.bin/buf: tools/buf/go.mod tools/buf/go.sum
	$(BUILD_TOOL) github.com/bufbuild/buf/cmd/buf

.bin/protoc-gen-go: tools/protoc/go.mod tools/protoc/go.sum
	$(BUILD_TOOL) google.golang.org/protobuf/cmd/protoc-gen-go

.bin/protoc-gen-connect-go: tools/protoc/go.mod tools/protoc/go.sum
	$(BUILD_TOOL) connectrpc.com/connect/cmd/protoc-gen-connect-go

# It needs much of what buf needs, which is compiled once if both have the same versions.
.bin/protoc-gen-connect-openapi: tools/buf/go.mod tools/buf/go.sum
	$(BUILD_TOOL) github.com/sudorandom/protoc-gen-connect-openapi

.bin/golangci-lint: tools/lint/go.mod tools/lint/go.sum
	$(BUILD_TOOL) github.com/golangci/golangci-lint/v2/cmd/golangci-lint

.bin/benchstat: tools/benchstat/go.mod tools/benchstat/go.sum
	$(BUILD_TOOL) golang.org/x/perf/cmd/benchstat

.PHONY: clean
clean: ## Remove what was built; data in holdfast-data stays.
	rm -rf bin .bin .cache

.PHONY: help
help: ## Show this.
	@awk 'BEGIN { FS = ":.*## " } \
		/^## / { printf "\n%s\n", substr($$0, 4) } \
		/^[a-z0-9-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
