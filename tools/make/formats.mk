# Compatibility with earlier builds. See docs/reference/formats.md.

# Adds a set of fixtures that is named after the current commit.
.PHONY: fixtures
fixtures: build
	@test -z "$$(git status --porcelain)" || { echo "commit your changes first: a set of fixtures is named after its commit" >&2; exit 1; }
	go run ./server/test/cmd/holdfast-fixtures bin/holdfast server/test/formats/testdata/$$(git rev-parse --short=8 HEAD)

# Pins the schema and the rules of a new semantics version. It never replaces a file.
.PHONY: pin-semantics
pin-semantics:
	$(GO_TEST) -count=1 ./server/test/tablefuzz -run TestPinned -pin

# The oldest commit from which a rolling upgrade must work. Its sources are unpacked from the Git history. They
# are compiled with the same flags as this tree, so the build cache has every package that is unchanged.
EARLIER_COMMIT := 810b1277e811b5892cb11ff5d64409465e6c0967
EARLIER_NAME   := $(shell cut -c1-8 <<< $(EARLIER_COMMIT))
EARLIER        := .cache/earlier/$(EARLIER_NAME)

$(EARLIER)/unpacked:
	@git cat-file -e $(EARLIER_COMMIT) 2> /dev/null || \
		{ echo "the upgrade tests need commit $(EARLIER_NAME), which this clone lacks: run git fetch --unshallow" >&2; exit 1; }
	rm -rf $(@D) && mkdir -p $(@D)
	git archive $(EARLIER_COMMIT) | tar -x -C $(@D)
	@touch $@

.PHONY: earlier-build
earlier-build: $(EARLIER)/bin/holdfast

$(EARLIER)/bin/holdfast: $(EARLIER)/unpacked
	GOGC=400 go -C $(EARLIER)/server build -ldflags "-s -w -X main.version=$(EARLIER_NAME)" -o $(ROOT)/$@ ./cmd/holdfast

.PHONY: earlier-drivers
earlier-drivers: $(EARLIER)/drivers

# The drivers use that commit's own versions of their dependencies.
$(EARLIER)/drivers: $(EARLIER)/unpacked
	go -C $(EARLIER)/conformance build -o ../bin/ ./cmd/holdfast-conformance
	go -C $(EARLIER)/conformance build -o ../bin/driver-go ./drivers/go
	cd $(EARLIER)/sdk-python && $(PYTHON) -m venv --clear .venv && \
		.venv/bin/pip install --quiet --disable-pip-version-check --constraint requirements-dev.txt .
	$(MAKE) -C $(EARLIER) java-driver ts-driver
	@touch $@

# Runs that commit's four SDKs, and its core cases, against this tree's server.
.PHONY: earlier-sdks-e2e
earlier-sdks-e2e: build earlier-drivers
	HOLDFAST_GRACE_PERIOD=0s $(EARLIER)/$(CONFORMANCE) --root $(ROOT)/$(EARLIER) --binary $(ROOT)/bin/holdfast \
		--level core --nodes min --pairs=false --out .cache/conformance/earlier
