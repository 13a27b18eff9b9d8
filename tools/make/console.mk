# The web console, which the server embeds from server/console/dist.

CONSOLE       := server/console
CONSOLE_READY := $(CONSOLE)/node_modules/ready
CONSOLE_BUILT := $(CONSOLE)/dist/app/index.html

# The schema files that only the console uses. It imports the others from the TypeScript SDK's generated code.
CONSOLE_PROTOS := $(patsubst %,--path proto/holdfast/v1/%.proto,audit auth backup browse history namespace stats)

# `make build WITH_CONSOLE=false` skips the console and the download of its dependencies.
WITH_CONSOLE ?= $(shell command -v npm > /dev/null && node -p 'parseInt(process.versions.node) >= 26' 2> /dev/null)

.PHONY: console-build
ifeq ($(WITH_CONSOLE),true)
console-build: $(CONSOLE_BUILT)
else
console-build:
	@echo "not building the web console: it requires npm and Node.js 26 or later" >&2
endif

# Directories are prerequisites too, so that deleting a file triggers a rebuild.
$(CONSOLE_BUILT): $(CONSOLE_READY) $(addprefix $(CONSOLE)/,index.html tsconfig.json vite.config.ts) $(shell find $(CONSOLE)/src sdk-ts/src/gen)
	cd $(CONSOLE) && npm run --silent build -- --logLevel warn

$(CONSOLE_READY): $(CONSOLE)/package.json $(CONSOLE)/package-lock.json
	cd $(CONSOLE) && npm ci --loglevel error --include dev --ignore-scripts --no-audit --no-fund
	@touch $@

.PHONY: console-setup
console-setup: $(CONSOLE_READY)

.PHONY: console-test
console-test: $(CONSOLE_READY)
	cd $(CONSOLE) && npm run --silent test

# Requires Chromium on PATH, or its location in CHROMIUM.
.PHONY: console-e2e
console-e2e: build
	cd $(CONSOLE) && npm run --silent test:e2e

.PHONY: console-lint
console-lint: $(CONSOLE_READY)
	cd $(CONSOLE) && npm run --silent lint
