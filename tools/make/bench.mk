# Benchmarks. conformance/bench/README.md describes `make bench`.

BENCH := GOWORK=off go -C conformance/bench
COUNT ?= 6

SECTIONS ?= callers clients contended interfaces quota cached saturation latency failover durability memory sessions crowd overload shards $(if $(AGAINST),revision)

BENCH_OPTIONS := $(if $(AGAINST),-against '$(AGAINST)') $(if $(TRIALS),-trials $(TRIALS)) \
	$(if $(INTERFACES),-interfaces '$(INTERFACES)') $(if $(OPERATIONS),-operations '$(OPERATIONS)')

# Only what the selected sections need is built or installed.
BENCH_NEEDS := .bin/bench $(if $(SECTIONS),build) \
	$(if $(filter callers clients contended interfaces quota failover memory overload,$(SECTIONS)),bench-programs) \
	$(if $(filter cached,$(SECTIONS)),bench-redis) \
	$(if $(filter interfaces cached failover,$(SECTIONS)),bench-python bench-java bench-ts) \
	$(if $(filter revision,$(SECTIONS)),.bin/holdfast-against)

.PHONY: bench-programs bench-redis
bench-redis:
	@$(REQUIRE) redis-server debian redis-server

bench-programs: .bin/etcd bench-redis
	@$(REQUIRE) /usr/share/zookeeper/bin/zkServer.sh debian zookeeper

# The workers of the other languages, with their peers' clients.
WORKERS := conformance/bench/workers

.PHONY: bench-python bench-java bench-ts
bench-python: .cache/bench/python/ready

.cache/bench/python/ready: $(WORKERS)/python/requirements.txt .python-version | python-setup
	rm -rf $(@D)
	$(VENV)/bin/pip install --quiet --disable-pip-version-check --no-deps --target $(@D) -r $<
	@touch $@

bench-java:
	$(MVN) -Pbench package -Dmaven.test.skip

bench-ts: ts-setup $(WORKERS)/ts/node_modules/ready
	sdk-ts/node_modules/.bin/tsc -p $(WORKERS)/ts

$(WORKERS)/ts/node_modules/ready: $(WORKERS)/ts/package-lock.json
	cd $(WORKERS)/ts && npm ci --silent --ignore-scripts --no-audit --no-fund
	@touch $@

.PHONY: .bin/holdfast-against
.bin/holdfast-against:
	$(if $(AGAINST),,$(error the revision section requires AGAINST=REVISION))
	source=$$(mktemp -d); trap 'rm -rf "$$source"' EXIT; \
	git archive '$(AGAINST)' | tar -x -C "$$source"; \
	go -C "$$source/server" build -o $(ROOT)/$@ ./cmd/holdfast

# Measure how soon each SDK and the CLI resume after the leader freezes. Fails above 1.5 s.
.PHONY: bench-failover
bench-failover: conformance-drivers
	go -C conformance build -o $(ROOT)/.bin/ ./cmd/failover-bench
	.bin/failover-bench -sdk $(CONFORMANCE_SDKS)

# Measure how soon a partition group balances, and its requests at rest. GROUP_FLAGS sets the sizes (1 minute).
.PHONY: bench-group
bench-group: build
	go -C conformance build -o $(ROOT)/.bin/ ./group-bench
	.bin/group-bench $(GROUP_FLAGS)

# Measure the cost of security, encryption and auditing, and the effect of a flooding tenant (7 minutes).
.PHONY: bench-security
bench-security:
	$(GO_TEST) -p 1 -run '^$$' -bench . -skip Sizing -benchtime 5x ./server/test/security/cost ./server/test/security/tenants

# Measure CPU, memory, disk and network use for docs/guides/sizing.md. Requires Linux and ss (4 minutes).
.PHONY: bench-sizing
bench-sizing:
	$(GO_TEST) -run '^$$' -bench 'Sizing/$(ONLY)' -benchtime 1x -timeout 30m ./server/test/security/cost

# Measure what statistics and history cost in throughput and memory (Linux only).
.PHONY: bench-observability
bench-observability:
	$(GO_TEST) -run '^$$' -bench Throughput -benchtime 5x ./server/test/stats
	$(GO_TEST) -run '^$$' -bench Memory -benchtime 2x ./server/test/stats

# Run the Go benchmarks that match ONLY, COUNT times. AGAINST=REVISION alternates with that revision.
.PHONY: bench-go
bench-go: .bin/benchstat
	@conformance/bench/go-benchmarks.sh '$(COUNT)' '$(ONLY)' '$(AGAINST)'

# Test and lint the benchmark module, which is outside the Go workspace, and lint its workers. It is a step of
# `make lint`, and java-lint covers the Java worker.
.PHONY: bench-check
bench-check: .bin/golangci-lint bench-python bench-ts
	$(BENCH) test -vet=off ./...
	cd conformance/bench && GOWORK=off $(GOLANGCI_LINT)
	cd sdk-python && .venv/bin/ruff check --config pyproject.toml ../$(WORKERS)/python
	cd sdk-python && PYTHONPATH=$(ROOT)/.cache/bench/python .venv/bin/mypy --config-file ../$(WORKERS)/python/mypy.ini ../$(WORKERS)/python
	sdk-ts/node_modules/.bin/eslint -c sdk-ts/eslint.config.js $(WORKERS)/ts

.PHONY: .bin/bench
.bin/bench:
	$(BENCH) build -o $(ROOT)/$@ .

# etcd has a separate module so that its dependencies do not affect those of the clients.
.bin/etcd: conformance/bench/etcd/go.mod conformance/bench/etcd/go.sum
	GOWORK=off go -C conformance/bench/etcd build -o $(ROOT)/$@ go.etcd.io/etcd/server/v3
