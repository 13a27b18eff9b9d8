# Release artifacts and the container image. See docs/design/releasing.md.

export RELEASE_VERSION := 0.1.0
export RELEASE_LDFLAGS := -s -w -X main.version=$(RELEASE_VERSION)

# The Go release that compiles the artifacts and the image. The go command downloads it if necessary.
# `make release GOTOOLCHAIN=local` uses the installed Go, unless that is older.
export RELEASE_GO := go1.27.5
release-go release-build image-context govulncheck: export GOTOOLCHAIN := $(RELEASE_GO)

# The inputs of GoReleaser, which requires dist to be empty when it starts.
RELEASE_STAGE := .cache/release
RELEASE_SDKS  := $(ROOT)/$(RELEASE_STAGE)/sdk-$(RELEASE_VERSION)
RELEASE_K8S   := $(RELEASE_STAGE)/operator-$(RELEASE_VERSION)
RELEASE_PIP   := $(RELEASE_STAGE)/venv/bin/pip
NOTICES       := $(RELEASE_STAGE)/THIRD_PARTY_NOTICES

DEPLOY_TESTS += release-test image-test

# A later minor release is refused too, because its version does not show which security fixes it has.
.PHONY: release-go
release-go:
	@found=$$(go env GOVERSION); patch=$${found#$(basename $(RELEASE_GO)).}; \
	if [[ ! $$patch =~ ^[0-9]+$$ ]] || (( patch < $(subst .,,$(suffix $(RELEASE_GO))) )); then \
		echo "a release requires $(RELEASE_GO) or a later patch release, but GOTOOLCHAIN=$$GOTOOLCHAIN selects $$found" >&2; exit 1; \
	fi

.PHONY: release-build
release-build: release-go release-tools release-notices release-manuals release-python release-ts release-java release-operator
	RELEASE_DATE=$$(git log -1 --format=%cI) GOGC=400 goreleaser release --snapshot --clean --timeout 2h
	cp $(RELEASE_SDKS)/* $(RELEASE_K8S)/* dist/

.PHONY: release-tools
release-tools:
	@$(REQUIRE) goreleaser conda goreleaser=2.11.2
	@$(REQUIRE) syft conda syft=1.44.0

# A release always includes the console, regardless of WITH_CONSOLE. Its protobuf library has a BSD
# notice only in a source file, where Vite does not look.
.PHONY: release-notices
release-notices: $(CONSOLE_BUILT)
	@mkdir -p $(RELEASE_STAGE)
	$(PROJECT_TOOL) ./notices $(ROOT) ./server/cmd/holdfast ./conformance/cmd/holdfast-conformance > $(NOTICES)
	cat $(CONSOLE)/dist/app/licenses.txt >> $(NOTICES)
	printf '\n## Varint encoding in @bufbuild/protobuf\n\n' >> $(NOTICES)
	sed -n '\|^//|!q; s|^// *||p' $(CONSOLE)/node_modules/@bufbuild/protobuf/dist/esm/wire/varint.js | grep -A50 ^Copyright >> $(NOTICES)

.PHONY: release-manuals
release-manuals: $(CONSOLE_BUILT)
	rm -rf $(RELEASE_STAGE)/{man,completions}
	SOURCE_DATE_EPOCH=$$(git log -1 --format=%ct) CGO_ENABLED=0 go run ./server/cmd/gendocs $(RELEASE_VERSION) $(RELEASE_STAGE)
	gzip -9n $(RELEASE_STAGE)/man/*

$(RELEASE_PIP):
	$(PYTHON) -m venv $(RELEASE_STAGE)/venv

.PHONY: release-python
release-python: $(RELEASE_PIP)
	$(RELEASE_PIP) wheel --quiet --disable-pip-version-check --no-deps -w $(RELEASE_SDKS) ./sdk-python

.PHONY: release-ts
release-ts: ts-setup
	@mkdir -p $(RELEASE_SDKS)
	cd sdk-ts && npm pack --silent --ignore-scripts --pack-destination $(RELEASE_SDKS)

# The jars need their POMs, so they are released as an archive of a Maven repository.
.PHONY: release-java
release-java:
	rm -rf $(RELEASE_STAGE)/holdfast-maven && mkdir -p $(RELEASE_SDKS)
	$(MVN) -Pintegrations -pl '!integrations/example' -Dmaven.test.skip clean package source:jar-no-fork deploy:deploy \
		-DaltDeploymentRepository=release::file://$(ROOT)/$(RELEASE_STAGE)/holdfast-maven
	tar -C $(RELEASE_STAGE) -czf $(RELEASE_SDKS)/holdfast-maven_$(RELEASE_VERSION).tar.gz holdfast-maven

# The CRDs also come alone, for tools that manage them apart from the operator.
.PHONY: release-operator
release-operator:
	@mkdir -p $(RELEASE_K8S)
	$(PRINT_OPERATOR_MANIFEST) > $(RELEASE_K8S)/holdfast-operator_$(RELEASE_VERSION).yaml
	cat $(OPERATOR_MANIFESTS)/crds/*.yaml > $(RELEASE_K8S)/holdfast-operator-crds_$(RELEASE_VERSION).yaml

IMAGE         ?= holdfast:$(RELEASE_VERSION)
IMAGE_ARCH    ?= $(shell go env GOHOSTARCH)
IMAGE_BUILDER ?= $(shell docker info > /dev/null 2>&1 && echo docker || command -v podman || command -v buildah)
IMAGE_CONTEXT := .cache/image

# Mozilla's CA roots. The build machine's own bundle may contain private CAs.
CERTIFI_VERSION := 2026.10.19.post1
CERTIFI         := .cache/certifi-$(CERTIFI_VERSION)

$(CERTIFI)/ready: | $(RELEASE_PIP)
	$(RELEASE_PIP) install --quiet --disable-pip-version-check --target $(@D) certifi==$(CERTIFI_VERSION)
	@touch $@

.PHONY: image-context
image-context: release-go release-notices $(CERTIFI)/ready
	rm -rf $(IMAGE_CONTEXT)/{root,state}
	mkdir -p $(IMAGE_CONTEXT)/root/{etc/ssl/certs,tmp,usr/bin,usr/share/licenses/{holdfast,certifi},var/lib} $(IMAGE_CONTEXT)/state/holdfast
	cp server/deploy/container/{passwd,group} $(IMAGE_CONTEXT)/root/etc/
	cp $(CERTIFI)/certifi/cacert.pem $(IMAGE_CONTEXT)/root/etc/ssl/certs/ca-certificates.crt
	cp $(CERTIFI)/*.dist-info/licenses/LICENSE $(IMAGE_CONTEXT)/root/usr/share/licenses/certifi/
	cp LICENSE $(NOTICES) $(IMAGE_CONTEXT)/root/usr/share/licenses/holdfast/
	for arch in $(IMAGE_ARCH); do \
		GOGC=400 CGO_ENABLED=0 GOOS=linux GOARCH=$$arch \
			go build -ldflags '$(RELEASE_LDFLAGS)' -o $(IMAGE_CONTEXT)/$$arch/holdfast ./server/cmd/holdfast; \
	done
	chmod -R u=rwX,go=rX $(IMAGE_CONTEXT) && chmod 1777 $(IMAGE_CONTEXT)/root/tmp

.PHONY: image-builder
image-builder:
	$(if $(IMAGE_BUILDER),,$(error building the image requires a running Docker engine, Podman or Buildah))
	$(if $(word 2,$(IMAGE_ARCH)),$(error IMAGE_ARCH must be one architecture; see server/deploy/container/Dockerfile for several))

.PHONY: image-build
image-build: image-builder image-context
	$(IMAGE_BUILDER) build --platform linux/$(IMAGE_ARCH) --build-arg TARGETARCH=$(IMAGE_ARCH) \
		-f server/deploy/container/Dockerfile -t $(IMAGE) $(IMAGE_CONTEXT)

.PHONY: sandbox-tools
sandbox-tools:
	@[[ $$EUID == 0 && $$OSTYPE == linux* ]] || { echo "these tests start containers, which requires Linux and root" >&2; exit 1; }
	@$(REQUIRE) runc debian runc
	@$(REQUIRE) ip debian iproute2
	@$(REQUIRE) curl debian curl
	@$(REQUIRE) qemu-aarch64 debian qemu-user

# The clean system into which the tests install the packages.
.cache/debian-root.tar: | sandbox-tools
	@$(REQUIRE) mmdebstrap debian mmdebstrap
	@mkdir -p $(@D)
	mmdebstrap --variant=essential --include=systemd,dbus,passwd,ca-certificates,rpm,man-db,bash-completion bookworm $@ < /dev/null

.PHONY: release-test
release-test: sandbox-tools .cache/debian-root.tar release
	$(call deploy-go-test,release)

.PHONY: image-test
image-test: sandbox-tools
	@$(REQUIRE) buildah debian buildah
	@$(REQUIRE) prometheus debian prometheus
	@$(REQUIRE) redis-cli debian redis-tools
	@$(REQUIRE) docker-compose conda docker-compose=5.5.1
	$(MAKE) image-context IMAGE_ARCH="amd64 arm64"
	$(call deploy-go-test,image)
