# Benchmarks. conformance/bench/README.md describes `make bench`.

BENCH := GOWORK=off go -C conformance/bench
COUNT ?= 6

SECTIONS ?= callers clients contended saturation latency failover durability memory sessions overload sdks shards $(if $(AGAINST),revision)

# Only what the selected sections need is built or installed.
BENCH_NEEDS := .bin/bench $(if $(SECTIONS),build) \
	$(if $(filter callers clients contended failover memory overload,$(SECTIONS)),bench-programs) \
	$(if $(filter sdks,$(SECTIONS)),python-setup java-driver ts-setup) \
	$(if $(filter revision,$(SECTIONS)),.bin/holdfast-against)

.PHONY: bench-programs
bench-programs: .bin/etcd
	@$(REQUIRE) redis-server debian redis-server
	@$(REQUIRE) /usr/share/zookeeper/bin/zkServer.sh debian zookeeper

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

# Test and lint the benchmark module, which is outside the Go workspace. It is a step of `make lint`.
.PHONY: bench-check
bench-check: .bin/golangci-lint
	$(BENCH) test -vet=off ./...
	cd conformance/bench && GOWORK=off $(GOLANGCI_LINT)

.PHONY: .bin/bench
.bin/bench:
	$(BENCH) build -o $(ROOT)/$@ .

# etcd has a separate module so that its dependencies do not affect those of the clients.
.bin/etcd: conformance/bench/etcd/go.mod conformance/bench/etcd/go.sum
	GOWORK=off go -C conformance/bench/etcd build -o $(ROOT)/$@ go.etcd.io/etcd/server/v3
