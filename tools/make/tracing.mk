# The tracing test: three nodes and a program in each SDK export to an OpenTelemetry Collector.

TRACING_CLIENTS := server/test/tracing/testdata

.PHONY: tracing-e2e
tracing-e2e: build python-setup java-driver ts-setup .bin/otelcol .cache/tracing/ready
	$(GO_TEST) -count=1 -tags $(TAGS),tracing ./server/test/tracing

step-tracing-e2e: step-build step-python-setup step-java-driver step-ts-setup

.bin/otelcol: $(wildcard tools/otelcol/*)
	$(BUILD_TOOL) .

# The OTLP exporters of the Python and Java programs.
.cache/tracing/ready: $(TRACING_CLIENTS)/requirements.txt $(TRACING_CLIENTS)/pom.xml sdk-java/pom.xml .python-version | python-setup
	rm -rf $(@D)
	$(VENV)/bin/pip install --quiet --disable-pip-version-check --no-deps --no-compile --target $(@D)/python -r $<
	mvn -q -B -C -f $(TRACING_CLIENTS)/pom.xml dependency:copy-dependencies -DoutputDirectory=$(ROOT)/$(@D)/java
	@touch $@
