# Run `make help` for the main targets. More specific targets are in tools/make.
#
# Requires Go 1.27, Python 3.15, JDK 25, Maven 3.10 and Node 26, or later versions. All other
# build dependencies are pinned and downloaded on first use, without root access.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.DELETE_ON_ERROR:
MAKEFLAGS += --no-print-directory

# Builds, tests and linters use the same flags so that they share the build cache. -buildvcs=false
# allows building a clone owned by another user, which is common in containers. Without a debugger's
# tables, compilation is faster, and stack traces and profiles are the same. The tag removes gRPC's
# service mesh support from Google's storage client, which the server uses over HTTP.
# A -tags flag replaces it, so add to it: -tags $(TAGS),other.
TAGS           := disable_grpc_modules
export GOFLAGS := -buildvcs=false -trimpath -gcflags=all=-dwarf=false -tags=$(TAGS) $(GOFLAGS)

ROOT    := $(CURDIR)
VERSION := $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)

# Tests prefer programs on PATH to those that require.sh installs.
REQUIRE     := tools/make/require.sh
export PATH := $(PATH):/usr/sbin:$(ROOT)/.cache/programs/bin

include $(addprefix tools/make/,tools.mk go.mk python.mk java.mk ts.mk console.mk conformance.mk generate.mk soak.mk bench.mk tracing.mk integrations.mk deploy.mk operator.mk formats.mk steps.mk race.mk)

## Build and run

.PHONY: build
build: console-build ## Build bin/holdfast: the server, the CLI and, if Node is installed, the web console.
	@mkdir -p bin
	GOGC=400 go -C server build -ldflags "-s -w -X main.version=$(VERSION)" -o $(ROOT)/bin/holdfast ./cmd/holdfast

.PHONY: run
run: ## Start a single node on 127.0.0.1:7480, with data in ./holdfast-data.
	@$(MAKE) -j2 console-build dependencies-build
	@$(MAKE) build
	@bin/holdfast dev --dir holdfast-data --client-port 7480

# The server embeds the console, but its dependencies can compile while npm installs that.
.PHONY: dependencies-build
dependencies-build:
	@GOGC=400 go -C server build $$(go -C server list -deps ./cmd/holdfast | grep -Ev '^vendor/|holdfast/server')

.PHONY: docs
docs: docs-build ## Build the documentation site in .cache/site. `make docs-serve` previews it.

.PHONY: release
release: current-pins release-build ## Build archives, Linux packages, SDK packages, SBOMs and checksums in ./dist.

.PHONY: image
image: image-build ## Build the container image with Docker, Podman or Buildah. IMAGE=holdfast:0.1.0.

.PHONY: generate
generate: go-generate python-generate ts-generate docs-generate dashboards-generate helm-generate ## Regenerate code, dashboards and reference documents.

.PHONY: clean
clean: ## Remove binaries, tools and test output. Keeps ./holdfast-data.
	rm -rf bin dist .bin .cache $(CONSOLE)/dist/app

## Check a change (CI runs all four)

SUITES := server go python java ts console conformance
SUITE  ?= $(SUITES)
# The number of steps that `make test` and `make e2e` run at a time.
JOBS   ?= 3

.PHONY: test
test: ## Test the server and the SDKs. SUITE=server|go|python|java|ts|console|conformance.
	$(if $(filter-out $(SUITES),$(SUITE)),$(error SUITE must be one or more of: $(SUITES)))
	@+$(call run-steps,$(JOBS),$(SUITE:%=%-test))

.PHONY: lint
lint: ## Run all linters, and check documents, generated files and API compatibility.
	@+$(call run-steps,2,$(LINT_STEPS))

.PHONY: e2e
e2e: ## Run the tests that use real time: conformance, browser, packaging, monitoring, crashes and short chaos. Requires the programs in .ci/run.
	@+$(call run-steps,$(JOBS),$(E2E_STEPS))

.PHONY: race-quick
race-quick: ## Test the concurrent packages of the server and the Go SDK with the race detector. Requires a C compiler.
	@+$(call run-steps,1,$(RACE_QUICK_STEPS))

## Longer runs

ONLY     ?= .
COMMANDS ?= 10000000
MINUTES  ?= 60

RELEASE_STEPS := ci e2e-long race conformance mutants model fuzz chaos chaos-moves overload drill deploy-test

.PHONY: release-check
release-check: current-pins ## Run CI and the longer tests in sequence (hours). A second run at the same commit skips what has passed.
	@test -z "$$(git status --porcelain)" || { echo "commit your changes first: the results are recorded by commit" >&2; exit 1; }
	@tools/make/step.sh resume .cache/release-check/$$(git rev-parse --short HEAD) $(RELEASE_STEPS)

.PHONY: ci
ci:
	.ci/run

.PHONY: e2e-long
e2e-long: ## Run the end-to-end tests for which CI has no time: floods, tracing, PostgreSQL and schedulers. Requires the programs in .ci/run.
	@+$(call run-steps,2,floods-e2e tracing-e2e integrations-postgres integrations-schedulers)

.PHONY: deploy-test
deploy-test: ## Test the packages, image, Helm chart, operator, AWS module, proxies and documentation site. Requires Linux and root.
	@+$(call run-steps,1,$(DEPLOY_TESTS))

.PHONY: govulncheck
govulncheck: go-vulncheck ## Check the Go dependencies and the release's toolchain for known vulnerabilities. Requires the network.

.PHONY: race
race: ## Run all Go tests with the race detector. Requires a C compiler.
	@+$(call run-steps,1,$(RACE_STEPS))

.PHONY: conformance
conformance: conformance-drivers ## Run every conformance case with every pair of SDKs, on 1 and 3 nodes.
	bin/holdfast-conformance clauses docs/reference/semantics.md
	$(CONFORMANCE) --nodes 1,3 --out .cache/conformance
	$(MIXED_RUN)

.PHONY: mutants
mutants: conformance-drivers ## Verify that the tests detect deliberately introduced bugs. ONLY=regexp.
	@$(PROJECT_TOOL) ./mutants -run '$(ONLY)' $(ROOT)

.PHONY: model
model: ## Compare the lock table with the reference model. COMMANDS=10000000.
	$(LONG_TEST) ./test/modelcheck -run TestTableAndModelAgree -args -commands $(COMMANDS) -shards $$(getconf _NPROCESSORS_ONLN)

.PHONY: chaos
chaos: chaos-build ## Inject process, network and disk faults into real clusters. MINUTES=60.
	$(CHAOS) --minutes $(MINUTES)

.PHONY: chaos-moves
chaos-moves: MOVES = 200
chaos-moves: ## Move namespaces between real clusters under kills, partitions and restores. MOVES=200.
	$(LONG_TEST) ./test/sharding -run TestChaos -args -moves $(MOVES) $(if $(SEED),-seed $(SEED))

.PHONY: overload
overload: ## Run crowds of clients against secured clusters. Requires an idle machine and 20,000 open files. CLIENTS=n (default: by the number of cores).
	$(LONG_TEST) ./test/overload -run '$(ONLY)' $(if $(CLIENTS),-args -clients $(CLIENTS))

.PHONY: drill
drill: LOCKS = 0
drill: chaos-build failpoints-build ## Rehearse the recovery runbooks under load. LOCKS=1000000 measures the recovery targets.
	bin/holdfast-chaos drill --locks $(LOCKS)

.PHONY: fuzz
fuzz: go-fuzz ## Run each fuzz test. FUZZTIME=1m.

.PHONY: soak
soak: $(SOAK_TESTS) model chaos chaos-moves fuzz ## Run model, chaos, chaos-moves, fuzz and the tests in tools/make/soak.mk (hours).

.PHONY: bench
bench: $(BENCH_NEEDS) ## Run the benchmarks and update docs/benchmarks. SECTIONS=names, AGAINST=revision, SMOKE=1.
	.bin/bench $(if $(SMOKE),-smoke) $(BENCH_OPTIONS) $(BENCH_FLAGS) $(SECTIONS)

.PHONY: help
help:
	@awk 'BEGIN { FS = ":.*## " } \
		/^## / { printf "\n%s\n", substr($$0, 4) } \
		/^[a-z0-9-]+:.*## / { printf "  make %-12s %s\n", $$1, $$2 }' Makefile
