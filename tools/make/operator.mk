# The Kubernetes operator.

OPERATOR := server/operator

# k8s.io has the adapters' flags and versions, so that it compiles once. The operator's other large
# dependencies are not optimized either. None of them may be a dependency of k8s.io or of the SDK.
OPERATOR_UNOPTIMIZED := k8s.io sigs.k8s.io/controller-runtime helm.sh github.com/Masterminds github.com/santhosh-tekuri \
	github.com/BurntSushi github.com/shopspring github.com/json-iterator github.com/holdfast-dev/holdfast/$(OPERATOR)
unoptimized  = GOWORK=off GOFLAGS="$$GOFLAGS $(foreach path,$(1),'-gcflags=$(path)/...=-N -l -dwarf=false')"
OPERATOR_ENV := $(call unoptimized,$(OPERATOR_UNOPTIMIZED))

.bin/controller-gen: tools/controllergen/go.mod tools/controllergen/go.sum
	$(call unoptimized,k8s.io sigs.k8s.io/controller-tools golang.org/x/tools) \
		go -C $(<D) build -ldflags='-s -w' -o $(ROOT)/$@ sigs.k8s.io/controller-tools/cmd/controller-gen

# `make generate` omits this, because CI has no time to compile the generator.
.PHONY: operator-generate
operator-generate: .bin/controller-gen
	cd $(OPERATOR) && GOWORK=off $(ROOT)/$< object crd paths=./api/... output:crd:dir=../deploy/operator/crds

.PHONY: operator-programs
operator-programs:
	@$(REQUIRE) etcd conda etcd=3.4.16
	@for program in kube-apiserver kube-controller-manager; do $(REQUIRE) $$program conda kubernetes-server=1.34.3; done

# The tests run the operator against an API server and real nodes, and require Linux. CI has no time for these.
OPERATOR_LONG_TESTS := TestVotersScaleOneAtATime|TestRestoreRunsOnlyWhenAsked|TestFirstInstallCanBeCorrected|TestGatewaysFollowTheAutoscaler
OPERATOR_LONG_TESTS := $(OPERATOR_LONG_TESTS)|TestClaimsWithoutLabelsAreNotLost|TestAdminTokenCanMoveToAnotherSecret
OPERATOR_LONG_TESTS := $(OPERATOR_LONG_TESTS)|TestRefusedConfigCheckKeepsThePreviousValues
OPERATOR_TEST        = HOLDFAST_BIN=$(ROOT)/bin/holdfast $(GO_TESTS) run operator 2 -test.parallel 4 -test.timeout 30m
DEPLOY_TESTS        += operator-long-test

.PHONY: operator-build
operator-build:
	@cd $(OPERATOR) && $(OPERATOR_ENV) $(GO_TESTS) build operator ./...

.PHONY: operator-e2e
operator-e2e: build operator-programs operator-build
	$(OPERATOR_TEST) -test.skip '$(OPERATOR_LONG_TESTS)'

.PHONY: operator-long-test
operator-long-test: build operator-programs operator-build
	$(OPERATOR_TEST) -test.run '$(OPERATOR_LONG_TESTS)'

.PHONY: operator-lint
operator-lint: .bin/golangci-lint
	cd $(OPERATOR) && $(OPERATOR_ENV) $(GOLANGCI_LINT)
	cd $(dir $(CHART)) && GOWORK=off $(GOLANGCI_LINT)
	GOWORK=off go -C $(OPERATOR) mod tidy -diff
