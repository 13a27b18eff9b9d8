# The Go tests under the race detector. Those in virtual time run first. The others are compiled before they start.

# CI checks the product's packages that share state between goroutines. `make race` checks all packages.
CONCURRENT_PACKAGES := ./sdk-go/... $(addprefix ./server/internal/,serve redisproxy rpc $(addprefix rpc/,admission guard overload ratelimit router waiters) \
	replication/... $(addprefix journal/,audit history lockorder stats watch) \
	$(addprefix cluster/,backup directory keyrotation membership standby) \
	security/auth/authn security/certstore security/encryption telemetry/metrics telemetry/tracing)

RACE_TEST := $(GO_TEST) -race -count=1 -timeout 30m

# The race detector can crash when two threads fire timers in one synctest bubble
# (golang/go#78156), so packages that use synctest run with -cpu 1. Races are still detected,
# because detection relies on happens-before order and not on parallel execution.
TEST_IMPORTS    := go list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}'
with-synctest    = $$($(TEST_IMPORTS) $(1) | awk '/testing\/synctest/ { print $$1 }')
without-synctest = $$($(TEST_IMPORTS) $(1) | awk '!/testing\/synctest/ { print $$1 }')

# $(call race-test,PACKAGES,FLAGS) sets status to 1 if a test fails.
race-test = echo $(call without-synctest,$(1)) | xargs -r $(RACE_TEST) $(2) || status=1; \
            echo $(call with-synctest,$(1)) | xargs -r $(RACE_TEST) -cpu 1 $(2) || status=1

# $(call race-realtime,PACKAGES,JOBS,FLAGS) does the same for tests that must not share the CPU with the compiler.
race-realtime = for cpu in "" 1; do \
		if [[ -n $$cpu ]]; then packages=$(call with-synctest,$(1)); else packages=$(call without-synctest,$(1)); fi; \
		[[ -z $$packages ]] || { $(GO_TESTS) build race -race $$packages && $(GO_TESTS) run race $(2) -test.timeout 30m -test.cpu "$$cpu" $(3); } || status=1; \
	done

# $(call listed,PACKAGES) selects those with tests in REALTIME_LIST.
listed = $$(go list -find $(1) | grep -Fx "$$(go list -find $(REALTIME_PACKAGES))")

RACE_QUICK_STEPS := race-concurrent race-concurrent-realtime
RACE_STEPS       := race-virtual race-realtime race-e2e race-other-modules

.PHONY: $(RACE_QUICK_STEPS) $(RACE_STEPS)
$(RACE_QUICK_STEPS) $(RACE_STEPS): export CGO_ENABLED := 1
race-realtime race-e2e: export HOLDFAST_BIN := $(ROOT)/bin/holdfast
race-realtime race-e2e: export HOLDFAST_PREBUILT := $(ROOT)/bin
$(call steps,race-realtime race-e2e race-other-modules): step-build

race-concurrent:
	@status=0; $(call race-test,$(CONCURRENT_PACKAGES),-skip $(REALTIME_TESTS)); exit $$status

race-concurrent-realtime:
	@status=0; $(call race-realtime,$(call listed,$(CONCURRENT_PACKAGES)),2,-test.run $(REALTIME_TESTS)); exit $$status

race-virtual:
	@status=0; $(call race-test,$(SERVER_TEST_PACKAGES) $(GO_TEST_PACKAGES),-skip $(REALTIME_TESTS)); exit $$status

# Under the race detector, one of these packages can keep two cores busy, so they run one at a time.
race-realtime: build
	@status=0; $(call race-realtime,$(REALTIME_PACKAGES),1,-test.run $(REALTIME_TESTS)); exit $$status

race-e2e: $(SERVER_E2E_NEEDS)
	@status=0; $(call race-realtime,$(SERVER_E2E_PACKAGES),1); exit $$status

race-other-modules: build
	@status=0; export GOWORK=off; \
	for module in tools/project conformance/bench; do cd $(ROOT)/$$module; $(call race-test,./...); done; \
	export $(ADAPTER_ENV); for module in $(ADAPTERS); do cd $(ROOT)/$$module; $(call race-realtime,./...,1,-test.parallel 16); done; \
	exit $$status
