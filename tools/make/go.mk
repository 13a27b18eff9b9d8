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
REALTIME_PACKAGES := $$(awk '/^[a-z]/ { print "./" $$1 }' $(REALTIME_LIST) | uniq)

# Collecting garbage less often saves about a fifth of the CPU time of the model comparison.
server-test go-test: export GOGC := 400

.PHONY: server-test
server-test:
	$(GO_TEST) -skip $(REALTIME_TESTS) $(SERVER_TEST_PACKAGES)

# Tests that use real time are compiled before any of them starts, and so are the servers that they run.
GO_TESTS := $(ROOT)/tools/make/go-tests.sh
realtime-e2e server-e2e floods-e2e: export HOLDFAST_BIN := $(ROOT)/bin/holdfast
realtime-e2e server-e2e: export HOLDFAST_PREBUILT := $(ROOT)/bin

.PHONY: realtime-build realtime-e2e
realtime-build:
	@$(GO_TESTS) build realtime $(REALTIME_PACKAGES)

realtime-e2e: build realtime-build
	@$(GO_TESTS) run realtime 2 -test.run $(REALTIME_TESTS)

realtime = $(PROJECT_TOOL) ./realtime $(1) $(ROOT) $(SERVER_TEST_PACKAGES) $(GO_TEST_PACKAGES)

# realtime-why prints how each test reaches real time.
.PHONY: realtime-check realtime-update realtime-why
realtime-check:
	@$(call realtime)

realtime-update:
	@$(call realtime,-update)

realtime-why:
	@$(call realtime,-why)

SERVER_E2E_PACKAGES := $$(go list -find ./server/test/... | grep -E '$(E2E_PACKAGES)')
SERVER_E2E_NEEDS    := build object-servers earlier-build next-build chaos-build failpoints-build

.PHONY: server-e2e-build server-e2e floods-e2e next-build
server-e2e-build:
	@$(GO_TESTS) build server $(SERVER_E2E_PACKAGES)

server-e2e: $(SERVER_E2E_NEEDS) server-e2e-build
	@$(GO_TESTS) run server 2 -test.skip TestMemoryStaysBounded

next-build: console-build
	go run ./server/test/cmd/holdfast-next $(ROOT)/bin/holdfast-next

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

.PHONY: adapters-build adapters-test
adapters-build:
	@for module in $(notdir $(ADAPTERS)); do cd $(ROOT)/sdk-go/$$module; $(ADAPTER_ENV) $(GO_TESTS) build $$module ./...; done

# The tests mostly wait for grants to expire.
adapters-test: build adapters-build
	@for module in $(notdir $(ADAPTERS)); do $(GO_TESTS) run $$module 1 -test.parallel 16; done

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
