# Long-running tests. `make soak` runs all of them.

SOAK_TESTS := crash expiry-latency sim sim-leaders chaos-failpoints chaos-power chaos-leaders leader-stability bit-flips
LONG_TEST  := go -C server test -count=1 -v -timeout 0
CHAOS      := bin/holdfast-chaos run --server bin/holdfast-clockshift --visualization-dir .cache/chaos

ROUNDS ?= 200
LEASES ?= 30
LOAD   ?= 10m

# Kill a node with SIGKILL under load, ROUNDS times.
.PHONY: crash
crash:
	$(LONG_TEST) ./test/crash -run TestKillRounds -args -rounds $(ROUNDS)

# Measure how long after its deadline a lease expires, LEASES times per scenario.
.PHONY: expiry-latency
expiry-latency:
	$(LONG_TEST) ./test/crash -run TestExpiryLatency -args -leases $(LEASES)

# Run ROUNDS cluster simulations in virtual time, with all fault types.
.PHONY: sim
sim:
	$(LONG_TEST) ./test/sim -run 'TestRandomFaults|TestSimpleLocks|TestElectionAfterPermanentNodeLoss' -args -rounds $(ROUNDS)

# Run simulations until the leader has changed CHANGES times.
.PHONY: sim-leaders
sim-leaders: CHANGES = 10000
sim-leaders:
	$(LONG_TEST) ./test/sim -run TestRandomFaults -args -leaders $(CHANGES)

# Some faults require root, strace and iptables-legacy. The report lists those that were unavailable.
.PHONY: chaos-build
chaos-build: build
	go -C server build -tags $(TAGS),clockshift -ldflags '-s -w' -o $(ROOT)/bin/holdfast-clockshift ./cmd/holdfast
	go -C server/test build -ldflags '-s -w' -o $(ROOT)/bin/ ./cmd/holdfast-chaos

.PHONY: failpoints-build
failpoints-build: console-build
	go -C server build -tags $(TAGS),failpoints -ldflags '-s -w' -o $(ROOT)/bin/holdfast-failpoints ./cmd/holdfast

# Inject the main faults with a fixed seed, and then other faults with a random seed.
.PHONY: chaos-quick
chaos-quick: chaos-build
	$(CHAOS) --minutes 1 --seed 1 --faults kill-leader,kill-all,pause-leader,pause-client,partition,partition-one-way,responses-lost,key-rotation,certificate-rotation
	$(CHAOS) --minutes 1 --faults kill-follower,transfer-storm,power-loss-all,disk-error,disk-stall,network-loss,requests-duplicated,key-rotation-crash
	$(CHAOS) --minutes 0 --seed 1 --nodes 3 --round 20s --faults reverted-into-quorum,reverted-all,reverted-behind-archive,clock-jump,clock-jump-all

# Crash a node at each failpoint, TIMES times.
.PHONY: chaos-failpoints
chaos-failpoints: TIMES = 50
chaos-failpoints: chaos-build failpoints-build
	$(CHAOS) --minutes $(MINUTES) --times $(TIMES) --fault-duration 100ms --fault-interval 200ms --server bin/holdfast-failpoints --failpoints --faults kill-at-failpoint

# Simulate a power loss on all nodes simultaneously, TIMES times.
.PHONY: chaos-power
chaos-power: TIMES = 100
chaos-power: chaos-build
	$(CHAOS) --minutes $(MINUTES) --times $(TIMES) --fault-duration 100ms --fault-interval 1500ms --faults power-loss-all

# Transfer leadership continuously, in TIMES bursts.
.PHONY: chaos-leaders
chaos-leaders: TIMES = 25
chaos-leaders: chaos-build
	$(CHAOS) --minutes $(MINUTES) --times $(TIMES) --fault-duration 10s --faults transfer-storm

# Verify that full load for the duration LOAD causes no election. Requires an idle machine.
.PHONY: leader-stability
leader-stability:
	$(LONG_TEST) ./internal/replication/raftnode -tags $(TAGS),soak -run TestLeaderStaysUnderFullLoad -args -leader-load $(LOAD)

# Flip BITS bits in a node's data files, one at a time.
.PHONY: bit-flips
bit-flips: BITS = 1000
bit-flips:
	$(LONG_TEST) ./internal/replication/raftnode -run TestFlippedBitAnywhere -args -flips $(BITS)
