# TypeScript SDK.

TS_READY := sdk-ts/node_modules/ready
TS_BUILT := sdk-ts/dist/esm/index.js

.PHONY: ts-setup
ts-setup: $(TS_BUILT)

# Directories are prerequisites too, so that deleting a file triggers a rebuild.
$(TS_BUILT): $(TS_READY) $(wildcard sdk-ts/tsconfig*.json) $(shell find sdk-ts/src)
	cd sdk-ts && npm run --silent build

$(TS_READY): sdk-ts/package.json sdk-ts/package-lock.json
	cd sdk-ts && npm ci --silent --ignore-scripts --no-audit --no-fund
	@touch $@

.PHONY: ts-test
ts-test: build ts-setup
	cd sdk-ts && npm run --silent test

.PHONY: ts-e2e-build
ts-e2e-build: ts-setup sdk-ts/test/runtimes/node_modules/ready
	cd sdk-ts && npm run --silent build:test

# Requires Chromium on PATH, or its location in CHROMIUM.
.PHONY: ts-e2e
ts-e2e: build ts-e2e-build
	cd sdk-ts && npm run --silent run:e2e

sdk-ts/test/runtimes/node_modules/ready: sdk-ts/test/runtimes/package-lock.json
	cd sdk-ts/test/runtimes && npm ci --silent --ignore-scripts --no-audit --no-fund
	@touch $@

.PHONY: ts-lint
ts-lint: ts-driver
	cd sdk-ts && npm run --silent lint

.PHONY: ts-generate
ts-generate: $(TS_READY) $(BUF)
	$(BUF) generate proto $(SDK_PROTOS) --template sdk-ts/buf.gen.yaml
	$(BUF) generate proto $(CONSOLE_PROTOS) --template server/console/buf.gen.yaml
	$(BUF) generate proto --path proto/holdfast/conformance/v1 --template conformance/drivers/ts/buf.gen.yaml
	node sdk-ts/scripts/root-package.js > package.json

.PHONY: ts-driver
ts-driver: ts-setup
	cd sdk-ts && npm run --silent driver

# Build the API reference in sdk-ts/docs.
.PHONY: ts-docs
ts-docs: ts-setup
	cd sdk-ts && npm run --silent docs
