# Code generation and schema checks.

.PHONY: go-generate
go-generate: $(BUF) plugins
	$(BUF) generate

.PHONY: docs-generate
docs-generate: $(BUF) plugins
	$(BUF) generate --template buf.gen.openapi.yaml
	$(PROJECT_TOOL) ./openapi $(ROOT)/docs/reference/openapi/holdfast.v1.yaml $(ROOT)/proto/openapi.patch.yaml
	$(BUF) build --as-file-descriptor-set -o -#format=json | $(PROJECT_TOOL) ./errorsdoc > docs/reference/errors.md
	go test -vet=off ./server/internal/cli ./server/internal/config -run TestReferenceIsUpToDate -update

DASHBOARDS := server/deploy/monitoring/dashboards

.PHONY: dashboards-generate
dashboards-generate: .bin/dashboards
	.bin/dashboards $(DASHBOARDS)

GENERATED := package.json $(DASHBOARDS) proto/gen docs/reference/openapi docs/reference/errors.md docs/reference/cli.md docs/reference/configuration.md \
	sdk-python/src/holdfast/_gen sdk-ts/src/gen server/console/src/gen conformance/drivers/python/gen conformance/drivers/ts/gen \
	server/deploy/helm/holdfast/rules server/deploy/aws/setting-types.json

# Regenerate, and fail if a generated file changed or is untracked.
.PHONY: generate-check
generate-check:
	@before=$$(mktemp -d); trap "rm -rf $$before" EXIT; \
	tar -cf - $(GENERATED) | tar -xf - -C $$before; \
	$(MAKE) generate; \
	for path in $(GENERATED); do diff -r -x __pycache__ $$before/$$path $$path || stale=yes; done; \
	untracked=$$(git ls-files --others --exclude-standard -- $(GENERATED)); \
	if [[ -n "$${stale:-}$$untracked" ]]; then \
		echo "generated files are out of date: run 'make generate' and commit the result $$untracked" >&2; exit 1; \
	fi

API_BASELINE := proto/image.binpb

.PHONY: proto-lint
proto-lint: $(BUF) check-breaking
	$(BUF) lint
	$(BUF) format --diff --exit-code

# Check API compatibility with API_BASELINE, and verify that the check detects a deliberate breaking change.
.PHONY: check-breaking
check-breaking: $(BUF)
	$(BUF) breaking --against $(API_BASELINE)
	@copy=$$(mktemp -d) && trap "rm -rf $$copy" EXIT && \
	cp --parents -r buf.yaml proto/holdfast $$copy && \
	sed -i 's/uint64 session_id = 1;/string session_id = 1;/' $$copy/proto/holdfast/v1/session.proto && \
	if $(BUF) breaking $$copy --against $(API_BASELINE) > $$copy/out; then \
		echo "check-breaking: a deliberate breaking change was not detected" >&2; exit 1; \
	fi && \
	grep -q 'changed type from "uint64" to "string"' $$copy/out || { cat $$copy/out >&2; exit 1; }

# Record the current API as the compatibility baseline. Run this when making a release.
.PHONY: api-baseline
api-baseline: $(BUF)
	$(BUF) build -o $(API_BASELINE)
