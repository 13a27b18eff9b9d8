# Runs the steps of `make test`, `make lint` and `make e2e`, and prints a summary.

# $(call run-steps,JOBS,TARGETS) makes TARGETS, at most JOBS at a time, and continues after a
# failure. The summary fails unless every target recorded a success.
run-steps = rm -f $(2:%=.cache/logs/%.*); \
	$(MAKE) -k -j$(1) $(2:%=step-%) || true; \
	tools/make/step.sh summary $(2)

# Each step runs in its own make process so that its output can be captured. Prerequisites that
# concurrent steps share are built once, by the parent, and must be listed below.
step-%:
	+@tools/make/step.sh run $* $(MAKE) $(^:%=-o %) $*

step-server-e2e step-realtime-e2e step-floods-e2e step-openapi-test step-adapters-test step-operator-e2e: build
step-server-e2e step-earlier-drivers: earlier-build
step-chaos-quick: build chaos-build
step-python-test step-python-e2e: build python-setup
step-java-test step-java-e2e: build java-driver
# Two Maven builds must not compile the same module at the same time.
step-integrations-java: build | step-java-e2e
# These reuse what the adapters' tests compile.
step-install-e2e step-operator-e2e: | step-adapters-test
step-ts-test step-ts-e2e: build ts-setup
step-console-test: $(CONSOLE_READY)
step-console-e2e: build

# The conformance cases have real-time deadlines and use all CPUs, so they run after the other suites.
.SECONDEXPANSION:
step-conformance-test: conformance-drivers | $$(addprefix step-,$$(addsuffix -test,$$(filter-out conformance,$$(SUITE))))
step-conformance-e2e: conformance-drivers | $$(addprefix step-,$$(E2E_STEPS))
step-earlier-sdks-e2e: build | step-conformance-e2e
