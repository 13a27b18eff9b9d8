# Conformance suite and OpenAPI tests.

CONFORMANCE_SDKS ?= go,java,python,ts
TIME_SCALE       ?= 2
CONFORMANCE      := bin/holdfast-conformance run --sdk $(CONFORMANCE_SDKS) --time-scale $(TIME_SCALE)

# Build the runner and the Go driver.
.PHONY: conformance-build
conformance-build: build
	go -C conformance build -o $(ROOT)/bin/ ./cmd/holdfast-conformance ./cmd/mixed-run
	conformance/drivers/go/build

.PHONY: conformance-drivers
conformance-drivers: conformance-build python-setup java-driver ts-driver

# Run the transcripts with every flavor of each SDK, in virtual time.
.PHONY: conformance-test
conformance-test: conformance-drivers
	bin/holdfast-conformance transcripts --sdk $(CONFORMANCE_SDKS)

# Run the core cases with every flavor of each SDK, and all other cases with one.
.PHONY: conformance-e2e
conformance-e2e: conformance-drivers
	$(CONFORMANCE) --level core --nodes min --pairs=false --out .cache/conformance/core
	$(CONFORMANCE) --min-level standard --nodes min --pairs=false --one-flavor --out .cache/conformance/other

# Run all SDKs against one semaphore and one table of dining philosophers while killing leaders, and then as one partition group.
MIXED_RUN := bin/mixed-run -sdk $(CONFORMANCE_SDKS)
.PHONY: mixed-run
mixed-run: conformance-drivers
	$(MIXED_RUN)

OPENAPI_VENV := .cache/openapi-venv

# Validate real responses against the OpenAPI document with Schemathesis.
.PHONY: openapi-setup openapi-test
openapi-setup: $(OPENAPI_VENV)/ready

openapi-test: build $(OPENAPI_VENV)/ready
	cd $(OPENAPI_VENV) && bin/python -B -m pytest -q -p no:cacheprovider $(ROOT)/conformance/openapi

$(OPENAPI_VENV)/ready: conformance/openapi/requirements.txt .python-version
	$(PYTHON) -m venv --clear $(OPENAPI_VENV)
	$(OPENAPI_VENV)/bin/pip install --quiet --disable-pip-version-check -r $<
	@touch $@
