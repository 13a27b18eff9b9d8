# Runs the steps of `make test`, `make e2e`, `make lint` and the race tests, and prints a summary with their durations.

# $(call run-steps,JOBS,TARGETS) makes TARGETS, at most JOBS at a time, and continues after a
# failure. The summary fails unless every target recorded a success.
run-steps = rm -f .cache/logs/*.result; \
	$(MAKE) -k -j$(1) $(2:%=step-%) || true; \
	tools/make/step.sh summary $(2)

# Each step runs in its own make process so that its output can be captured. That process does not repeat the
# steps that have passed, so whatever concurrent steps share must be a step too, or a prerequisite of theirs.
#
#   step-a: step-b      a runs only if b has passed
#   step-a: | step-b    a runs after b
step-%:
	+@if tools/make/step.sh passed $(patsubst step-%,%,$(filter step-%,$^)); then \
		tools/make/step.sh run $* $(MAKE) $(^:%=-o %) $$(tools/make/step.sh old-targets) $*; \
	fi

steps = $(addprefix step-,$(1))

# make test

# The Go tests embed the console and reuse the server's packages, so they do not compile while those are being built.
$(call steps,server-test go-test python-test java-test ts-test conformance-build): step-build
step-python-test: step-python-setup
step-java-test: step-java-driver
step-ts-test step-ts-driver: step-ts-setup
step-build step-console-test: $(if $(filter true,$(WITH_CONSOLE)),step-console-setup)
step-conformance-drivers: $(call steps,conformance-build python-setup java-driver ts-driver)
step-conformance-test: step-conformance-drivers

# make e2e

# First, everything is compiled and installed. The two tests here consist of builds.
E2E_GO_BUILDS := install-e2e earlier-build next-build chaos-build failpoints-build testcommands-build \
                 server-e2e-build realtime-build adapters-build operator-build
E2E_BUILDS    := $(E2E_GO_BUILDS) conformance-drivers java-package-test java-e2e-build ts-e2e-build earlier-drivers \
                 object-servers operator-programs openapi-setup frameworks-setup redis-clients-setup

$(call steps,$(E2E_GO_BUILDS) object-servers java-package-test): step-build
step-frameworks-setup step-redis-clients-setup: step-python-setup
step-ts-e2e-build: step-ts-setup
step-earlier-drivers: step-earlier-build
# These reuse the Kubernetes packages that the adapters compile.
step-install-e2e step-operator-build: | step-adapters-build
# Two Maven builds must not compile the same module at the same time.
step-java-package-test: | step-java-driver
step-java-e2e-build: | step-java-package-test
step-integrations-java: | step-java-e2e

# Then the tests that mostly wait run together, the longest first.
E2E_WAITING := server-e2e realtime-e2e chaos-quick operator-e2e java-e2e console-e2e python-e2e ts-e2e integrations-python \
               integrations-java earlier-sdks-e2e mixed-run openapi-test adapters-test
$(call steps,$(E2E_WAITING) floods-e2e): step-build
$(call steps,$(E2E_WAITING)): | $(call steps,$(E2E_BUILDS))

# The conformance cases use all CPUs, and the tests of the Redis libraries have deadlines of a few milliseconds.
E2E_STEPS := $(E2E_BUILDS) $(E2E_WAITING) conformance-e2e redis-proxy-e2e
step-conformance-e2e: step-conformance-drivers | $(call steps,$(E2E_WAITING))
step-redis-proxy-e2e: step-build | step-conformance-e2e

# make lint

LINT_CHECKS := go-lint java-lint ts-lint python-lint console-lint proto-lint docs-check clauses realtime-check mutants-check \
               tools-test operator-lint bench-check
LINT_STEPS  := $(LINT_CHECKS) generate-check

step-go-lint step-operator-lint step-bench-check: step-linter-build
step-operator-lint: | step-go-lint
step-python-lint step-bench-check: step-python-setup
step-ts-lint step-bench-check: step-ts-setup
# It rewrites files that the others read.
step-generate-check: | $(call steps,$(LINT_CHECKS))
