# Development tools, built into .bin from the versions pinned in tools/*/go.mod.

BUF          := .bin/buf
PROJECT_TOOL := GOWORK=off go -C tools/project run

# The tools take much longer to compile than to run, so optimization is disabled.
# The standard library keeps the flags of GOFLAGS to reuse the build cache.
UNOPTIMIZED := -gcflags='all=-dwarf=false -N -l'
BUILD_TOOL   = GOWORK=off GOGC=400 go -C $(<D) build $(UNOPTIMIZED) -gcflags=std=-dwarf=false -ldflags='-s -w' -o $(ROOT)/$@

.PHONY: plugins
plugins: .bin/protoc-gen-go .bin/protoc-gen-go-vtproto .bin/protoc-gen-connect-go .bin/protoc-gen-connect-openapi

.PHONY: linter-build
linter-build: .bin/golangci-lint

.bin/buf: tools/buf/go.mod tools/buf/go.sum
	$(BUILD_TOOL) github.com/bufbuild/buf/cmd/buf

.bin/protoc-gen-go: tools/protoc/go.mod tools/protoc/go.sum
	$(BUILD_TOOL) google.golang.org/protobuf/cmd/protoc-gen-go

.bin/protoc-gen-go-vtproto: tools/protoc/go.mod tools/protoc/go.sum
	$(BUILD_TOOL) github.com/planetscale/vtprotobuf/cmd/protoc-gen-go-vtproto

.bin/protoc-gen-connect-go: tools/protoc/go.mod tools/protoc/go.sum
	$(BUILD_TOOL) connectrpc.com/connect/v2/cmd/protoc-gen-connect-go

# Pinned in the same module as buf so that their common dependencies compile once.
.bin/protoc-gen-connect-openapi: tools/buf/go.mod tools/buf/go.sum
	$(BUILD_TOOL) github.com/sudorandom/protoc-gen-connect-openapi

.bin/golangci-lint: tools/lint/go.mod tools/lint/go.sum
	$(BUILD_TOOL) github.com/golangci/golangci-lint/v2/cmd/golangci-lint

.bin/benchstat: tools/benchstat/go.mod tools/benchstat/go.sum
	$(BUILD_TOOL) golang.org/x/perf/cmd/benchstat

.bin/govulncheck: tools/govulncheck/go.mod tools/govulncheck/go.sum
	$(BUILD_TOOL) golang.org/x/vuln/cmd/govulncheck

.bin/dashboards: $(wildcard tools/dashboards/*)
	$(BUILD_TOOL) .

.PHONY: tools-test
tools-test:
	GOWORK=off go -C tools/project test ./...

# Check links, code snippets, and references to make targets and clauses.
.PHONY: docs-check
docs-check:
	@$(PROJECT_TOOL) ./docscheck $(ROOT) \
		$$(git ls-files --cached --others --exclude-standard -- Makefile '*.mk' '*.md' '*.go' '*.proto' '*/testdata/*.txt*' | xargs ls -d 2>/dev/null)

# Check that every clause of the specification has a test, and every lock table clause a mutant.
.PHONY: clauses
clauses:
	@$(PROJECT_TOOL) ./clauses $(ROOT)

# Check that every mutant still matches the source, without running it.
.PHONY: mutants-check
mutants-check:
	@$(PROJECT_TOOL) ./mutants -check $(ROOT)

# The schema files that the SDKs use. Services that only the CLI calls are left out.
SDK_PROTOS := $(patsubst %,--path proto/holdfast/v1/%.proto,admin cluster errors lock session types)
