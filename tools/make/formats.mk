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

# The commit from which a rolling upgrade must work. Its sources are unpacked from the Git history. They
# are compiled with the same flags as this tree, so the build cache has every package that is unchanged.
EARLIER_COMMIT := d6cac4411cf150d56eb3264e9111e0b1021f4154
EARLIER_NAME   := $(shell cut -c1-8 <<< $(EARLIER_COMMIT))
EARLIER        := .cache/earlier/$(EARLIER_NAME)

$(EARLIER)/unpacked:
	@git cat-file -e $(EARLIER_COMMIT) 2> /dev/null || \
		{ echo "the upgrade tests need commit $(EARLIER_NAME), which this clone lacks: run git fetch --unshallow" >&2; exit 1; }
	rm -rf $(@D) && mkdir -p $(@D)
	git archive $(EARLIER_COMMIT) | tar -x -C $(@D)
	cp .python-version $(@D)
	@touch $@

.PHONY: earlier-build
earlier-build: $(EARLIER)/bin/holdfast

# The tests use no cloud service, so the two packages that import that commit's cloud SDKs are emptied.
$(EARLIER)/bin/holdfast: $(EARLIER)/unpacked
	cd $(EARLIER)/server/internal/cluster/backup/store/blobstore && rm *.go && \
		echo 'package blobstore; import "github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"; var Open store.OpenBucket' > open.go
	cd $(EARLIER)/server/internal/security/encryption/awskms && rm *.go && \
		echo 'package awskms; import "github.com/tink-crypto/tink-go/v2/tink"; var Open func(arn, region string) tink.AEADWithContext' > open.go
	GOGC=400 go -C $(EARLIER)/server build -ldflags "-s -w -X main.version=$(EARLIER_NAME)" -o $(ROOT)/$@ ./cmd/holdfast

.PHONY: earlier-drivers
earlier-drivers: $(EARLIER)/drivers

# The drivers use that commit's own versions of their dependencies.
$(EARLIER)/drivers: $(EARLIER)/unpacked
	go -C $(EARLIER)/conformance build -ldflags '-s -w' -o ../bin/ ./cmd/holdfast-conformance
	go -C $(EARLIER)/conformance build -ldflags '-s -w' -o ../bin/driver-go ./drivers/go
	cd $(EARLIER)/sdk-python && $(PYTHON) -m venv --clear .venv && \
		.venv/bin/pip install --quiet --disable-pip-version-check --constraint requirements-dev.txt .
	$(MAKE) -C $(EARLIER) java-driver ts-driver
	@touch $@

# These cases test the SDKs' own timers, with TTLs and limits that a busy machine can exceed.
EARLIER_TIMED := breaker/|load/|pause/|release-requests/|fencing/(paused|resource)|retry/call-timeout|shutdown/closed-client-makes
EARLIER_TIMED := $(EARLIER_TIMED)|leases/(session|lease|client|expiry|release)|loss/(disconnected|short|one-failed|deadline|loss|client)

# Runs that commit's four SDKs, and its other core cases, against this tree's server.
.PHONY: earlier-sdks-e2e
earlier-sdks-e2e: build earlier-drivers
	HOLDFAST_GRACE_PERIOD=0s $(EARLIER)/bin/holdfast-conformance run --sdk $(CONFORMANCE_SDKS) --root $(ROOT)/$(EARLIER) \
		--binary $(ROOT)/bin/holdfast --level core --skip '^($(EARLIER_TIMED))' --nodes min --pairs=false --one-flavor \
		--time-scale 10 --jobs 8 --out .cache/conformance/earlier
