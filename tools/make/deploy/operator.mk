# The operator's image and manifests. tools/make/operator.mk builds and tests its code.

OPERATOR_IMAGE     ?= holdfast-operator:$(RELEASE_VERSION)
OPERATOR_CONTEXT   := .cache/operator-image
OPERATOR_MANIFESTS := server/deploy/operator

DEPLOY_TESTS += operator-test

# Prints the CRDs and the operator, with OPERATOR_IMAGE as its image.
PRINT_OPERATOR_MANIFEST = { cat $(OPERATOR_MANIFESTS)/crds/*.yaml; echo ---; \
	sed 's|image: holdfast-operator:.*|image: $(OPERATOR_IMAGE)|' $(OPERATOR_MANIFESTS)/operator.yaml; }

.PHONY: operator-manifest
operator-manifest:
	@$(PRINT_OPERATOR_MANIFEST)

# The operator trusts only the CAs of Kubernetes and of each cluster, so its image has no CA roots.
.PHONY: operator-image-context
operator-image-context: export GOTOOLCHAIN := $(RELEASE_GO)
operator-image-context: release-go
	rm -rf $(OPERATOR_CONTEXT)/licenses && mkdir -p $(OPERATOR_CONTEXT)/licenses
	cp LICENSE $(OPERATOR_CONTEXT)/licenses/
	$(PROJECT_TOOL) ./notices $(ROOT)/server/operator ./cmd/holdfast-operator > $(OPERATOR_CONTEXT)/licenses/THIRD_PARTY_NOTICES
	for arch in $(IMAGE_ARCH); do \
		GOGC=400 GOWORK=off CGO_ENABLED=0 GOOS=linux GOARCH=$$arch go -C server/operator \
			build -ldflags '$(RELEASE_LDFLAGS)' -o $(ROOT)/$(OPERATOR_CONTEXT)/$$arch/holdfast-operator ./cmd/holdfast-operator; \
	done
	chmod -R u=rwX,go=rX $(OPERATOR_CONTEXT)

.PHONY: operator-image
operator-image: image-builder operator-image-context
	$(IMAGE_BUILDER) build --platform linux/$(IMAGE_ARCH) --build-arg TARGETARCH=$(IMAGE_ARCH) \
		-f $(OPERATOR_MANIFESTS)/Dockerfile -t $(OPERATOR_IMAGE) $(OPERATOR_CONTEXT)

# Checks that the CRDs are up to date, and runs the image in a temporary Kubernetes cluster. Requires Linux and root.
.PHONY: operator-test
operator-test: helm-programs operator-generate operator-image-context
	git diff --exit-code -- $(OPERATOR_MANIFESTS)/crds 'server/operator/api/*/zz_generated.*'
	@$(REQUIRE) buildah debian buildah
	HELM_TEST_OPERATOR=1 $(call deploy-go-test,helm) -run '^TestOperator'
