# Tests and linters for the Go modules.

MODULES       := proto server server/test sdk-go sdk-go/integration conformance examples
GOLANGCI_LINT := GOGC=400 $(ROOT)/.bin/golangci-lint run --allow-parallel-runners --config $(ROOT)/.golangci.yml
# go-lint runs vet.
GO_TEST       := go test -vet=off
E2E_PACKAGES  := server/test/(chaos|crash|formats|history|cmd|monitoring|recovery|security|sharding|stats)
# Only deploy-test, install-e2e and overload run these.
SEPARATE_PACKAGES := server/test/(deploy/|install|overload)

# The adapters are outside go.work, so that their dependencies cannot change the server's. client-go's
# elector imports every Kubernetes API group, which is compiled without optimization to save time.
ADAPTERS    := sdk-go/gocronlock sdk-go/k8slock
ADAPTER_ENV := GOWORK=off GOFLAGS="$$GOFLAGS '-gcflags=k8s.io/...=-N -l -dwarf=false'"

SERVER_TEST_PACKAGES := $$(go list -find ./proto/... ./server/... ./server/test/... | grep -Ev '$(E2E_PACKAGES)|$(SEPARATE_PACKAGES)')
GO_TEST_PACKAGES     := $$(go list -find ./sdk-go/... ./sdk-go/integration/... ./examples/... ./conformance/...)

# `make test` skips the tests in this list, and `make e2e` runs them.
REALTIME_LIST  := tools/make/realtime-tests.txt
REALTIME_TESTS := "^($$(awk '/^[a-z]/ { print $$2 }' $(REALTIME_LIST) | paste -sd '|' -))\$$"

.PHONY: server-test
server-test:
	$(GO_TEST) -skip $(REALTIME_TESTS) $(SERVER_TEST_PACKAGES)

.PHONY: realtime-e2e
realtime-e2e: build
	$(GO_TEST) -count=1 -run $(REALTIME_TESTS) $$(awk '/^[a-z]/ { print "./" $$1 }' $(REALTIME_LIST) | uniq)

# realtime-why prints how each test reaches real time.
.PHONY: realtime-check realtime-update realtime-why
realtime-check realtime-update realtime-why: realtime-%:
	@$(PROJECT_TOOL) ./realtime $(filter-out -check,-$*) $(ROOT) $(SERVER_TEST_PACKAGES) $(GO_TEST_PACKAGES)

# Results are not cached, because Go does not know that they depend on the server binary.
.PHONY: server-e2e floods-e2e
server-e2e floods-e2e: export HOLDFAST_BIN := $(ROOT)/bin/holdfast
server-e2e: build object-servers earlier-build
	$(GO_TEST) -count=1 -skip TestMemoryStaysBounded $$(go list ./server/test/... | grep -E '$(E2E_PACKAGES)')

# The 28 floods of TestMemoryStaysBounded take several minutes.
floods-e2e: build
	$(GO_TEST) -count=1 -run TestMemoryStaysBounded/./open ./server/test/security/tenants
	$(GO_TEST) -count=1 -run TestMemoryStaysBounded/./secure ./server/test/security/tenants

# The backup tests' servers for S3, Google Cloud Storage and Azure Blob Storage.
.PHONY: object-servers
object-servers: .bin/fake-gcs-server tools/emulators/node_modules/ready
	@$(REQUIRE) weed conda seaweedfs=4.18

# It has the server's flags and versions of Google's libraries, so that they compile once.
.bin/fake-gcs-server: tools/emulators/go.mod tools/emulators/go.sum
	GOWORK=off go -C $(<D) build -ldflags='-s -w' -o $(ROOT)/$@ github.com/fsouza/fake-gcs-server

tools/emulators/node_modules/ready: tools/emulators/package-lock.json
	cd $(<D) && npm ci --silent --ignore-scripts --no-audit --no-fund
	@touch $@

.PHONY: go-test
go-test:
	$(GO_TEST) -skip $(REALTIME_TESTS) $(GO_TEST_PACKAGES)

# The tests mostly wait for grants to expire.
.PHONY: adapters-test
adapters-test: build
	for module in $(ADAPTERS); do cd $(ROOT)/$$module; $(ADAPTER_ENV) $(GO_TEST) -count=1 -parallel 16 ./...; done

# The type check for macOS covers the files that Linux excludes.
# The last commands verify that each module lists its dependencies without relying on go.work.
.PHONY: go-lint
go-lint: .bin/golangci-lint
	GOWORK=$(ROOT)/go.work $(GOLANGCI_LINT) $(MODULES:%=./%/...)
	cd tools/project && GOWORK=off $(GOLANGCI_LINT)
	cd tools/dashboards && GOWORK=off $(GOLANGCI_LINT)
	for module in $(ADAPTERS); do cd $(ROOT)/$$module; $(ADAPTER_ENV) $(GOLANGCI_LINT); done
	$(PROJECT_TOOL) ./typecheck $(ROOT) darwin ./server/... ./sdk-go/... ./conformance/...
	@for module in $(filter-out server,$(MODULES)) $(ADAPTERS); do GOWORK=off go -C $$module mod tidy -diff; done
	@tools/make/modules.sh tidy -diff
	@tools/make/modules.sh check

# Run this before a release, and when a module starts to use something new in proto or sdk-go.
.PHONY: pin-modules current-pins
pin-modules:
	tools/make/modules.sh pin

current-pins:
	@tools/make/modules.sh current

# Installs HEAD from a Git URL, as users do.
.PHONY: install-e2e
install-e2e:
	$(GO_TEST) -count=1 ./server/test/install

# The race detector can crash when two threads fire timers in one synctest bubble
# (golang/go#78156), so packages that use synctest run with -cpu 1. Races are still detected,
# because detection relies on happens-before order and not on parallel execution.
TEST_IMPORTS := go list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}'
RACE_TEST    := CGO_ENABLED=1 xargs -r $(GO_TEST) -race -count=1 -timeout 30m
race-test     = $(TEST_IMPORTS) $(1) | grep -Ev '^[^ ]*$(SEPARATE_PACKAGES)' | awk '!/testing\/synctest/ { print $$1 }' | $(RACE_TEST) || status=1; \
                $(TEST_IMPORTS) $(1) | awk '/testing\/synctest/ { print $$1 }' | $(RACE_TEST) -cpu 1 || status=1

# CI checks the product's packages that share state between goroutines. go-race checks all packages.
CONCURRENT_PACKAGES := ./sdk-go/... $(addprefix ./server/internal/,serve redisproxy rpc $(addprefix rpc/,admission guard overload ratelimit router waiters) \
	replication/... $(addprefix journal/,audit history lockorder stats watch) \
	$(addprefix cluster/,backup directory keyrotation membership standby) \
	security/auth/authn security/certstore security/encryption telemetry/metrics telemetry/tracing)

.PHONY: go-race-concurrent
go-race-concurrent:
	@status=0; $(call race-test,$(CONCURRENT_PACKAGES)); exit $$status

# Fills the Go build cache and the linter's cache for `make lint` and `make race-quick`, and runs no tests.
.PHONY: precompile precompile-tests
precompile: precompile-tests go-lint operator-lint $(BUF) plugins

precompile-tests:
	CGO_ENABLED=1 go list -race -test -export $(CONCURRENT_PACKAGES) > /dev/null
	$(BENCH) list -test -export ./... > /dev/null

# Under the race detector, these packages need two cores, so they run one at a time.
BUSY_PACKAGES := ./server/test/security/tenants ./sdk-go/integration

.PHONY: go-race
go-race: SEPARATE_PACKAGES := ($(SEPARATE_PACKAGES)$(subst $() ,,$(BUSY_PACKAGES:./%=|%)))
go-race: build object-servers earlier-build
	@status=0; echo $(BUSY_PACKAGES) | $(RACE_TEST) -p 1 || status=1; \
	$(call race-test,$(MODULES:%=./%/...)); export GOWORK=off; \
	for module in tools/project conformance/bench; do cd $(ROOT)/$$module; $(call race-test,./...); done; \
	export $(ADAPTER_ENV); for module in $(ADAPTERS); do cd $(ROOT)/$$module; $(call race-test,./...); done; \
	exit $$status

# VULN_DB can be the URL of a mirror, or the file:// URL of a copy.
GOVULNCHECK = .bin/govulncheck $(if $(VULN_DB),-db '$(VULN_DB)')

# The query separates a database failure from the result of the scan.
.PHONY: go-vulncheck
go-vulncheck: .bin/govulncheck
	@$(GOVULNCHECK) -mode query -format json stdlib@$(RELEASE_GO:go%=v%) > /dev/null || \
		{ echo "NOTHING WAS CHECKED: the vulnerability database is unreachable; set VULN_DB to use a mirror or a copy" >&2; exit 1; }
	CGO_ENABLED=0 $(GOVULNCHECK) -C server ./... ../sdk-go/... ../conformance/...
	for module in $(ADAPTERS) $(OPERATOR); do GOWORK=off CGO_ENABLED=0 $(GOVULNCHECK) -C $$module ./...; done

FUZZTIME ?= 1m

# Minimization is disabled because it pauses fuzzing for up to a minute per new input.
.PHONY: go-fuzz
go-fuzz:
	@git grep -o '^func Fuzz[A-Za-z0-9_]*' -- '*_test.go' | while IFS=': ' read -r file _ name; do \
		echo "== $$file $$name"; \
		go test -C "$$(dirname "$$file")" . -run '^$$' -fuzz "^$$name\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 0 -timeout 0; \
	done
