# Java SDK.

# Even without colours Maven would end them, in whatever terminal or file it writes to.
export MAVEN_OPTS += -Djansi.noreset=true
# Maven is done before the JVM's second compiler could pay, which takes half of its time. Tests have a JVM of their own.
export MAVEN_OPTS += -XX:TieredStopAtLevel=1
MVN          := mvn -q -B -C -f sdk-java/pom.xml
JAVA_GEN     := sdk-java/holdfast-client/src/gen/java
PROTOC_JAVA  := $(shell sed -n 's|.*<protobuf.version>\(.*\)</protobuf.version>.*|\1|p' sdk-java/pom.xml)
PROTOC_FOR   := $(subst Darwin,osx,$(subst Linux,linux,$(shell uname -s)))-$(subst aarch64,aarch_64,$(subst arm64,aarch_64,$(shell uname -m)))
# A newer JDK, for the tests on virtual threads; without one they run on platform threads only.
export HOLDFAST_JAVA21 ?= $(firstword $(wildcard /usr/lib/jvm/*2[1-9]*/bin/java))

.PHONY: java-setup
java-setup: sdk-java/target/ready ## Fetch what the Java SDK is built with (JDK 17 or later, Maven 3.8 or later).

sdk-java/target/ready: $(wildcard sdk-java/pom.xml sdk-java/*/pom.xml)
	$(MVN) dependency:go-offline
	@mkdir -p $(@D) && touch $@

.PHONY: java-test
java-test: build java-setup ## Tests of the Java SDK, most of them against a real server.
	$(MVN) package
	@[[ -n "$$HOLDFAST_JAVA21" ]] || echo "no JDK 21 or later was found: nothing ran on virtual threads"
	sdk-java/check-package.sh

.PHONY: java-lint
java-lint: java-setup $(BUF) .bin/protoc-java ## javac with all warnings as errors, checkstyle; the generated messages are up to date.
	$(MVN) test-compile checkstyle:check
	@fresh=$$(mktemp -d) && trap "rm -rf $$fresh" EXIT && \
	sed "s|$(JAVA_GEN)|$$fresh/gen|" sdk-java/buf.gen.yaml > $$fresh/buf.gen.yaml && \
	$(BUF) generate proto --path proto/holdfast/v1 --template $$fresh/buf.gen.yaml && \
	diff -r $$fresh/gen $(JAVA_GEN)

.PHONY: java-docs
java-docs: java-setup ## Javadoc of the Java SDK into sdk-java/holdfast-client/target/reports; every gap is an error.
	$(MVN) compile javadoc:javadoc

.PHONY: java-bench
java-bench: build java-setup ## What batching brings in the Java SDK, and what many held locks cost it (a minute).
	$(MVN) test -Dtest=Bench -Dmaven.test.redirectTestOutputToFile=false -Dsurefire.failIfNoSpecifiedTests=false

.PHONY: java-driver
java-driver: java-setup $(BUF) .bin/protoc-java ## Build the driver of the Java SDK for the conformance runner.
	$(BUF) generate proto --path proto/holdfast/conformance/v1 --template conformance/drivers/java/buf.gen.yaml
	$(MVN) -Pdriver package -DskipTests

.PHONY: java-generate
java-generate: $(BUF) .bin/protoc-java ## Regenerate the messages of the Java SDK.
	$(BUF) generate proto --path proto/holdfast/v1 --template sdk-java/buf.gen.yaml

.bin/protoc-java: sdk-java/pom.xml
	@mkdir -p .bin/protoc-download
	$(MVN) -N dependency:copy -Dartifact=com.google.protobuf:protoc:$(PROTOC_JAVA):exe:$(PROTOC_FOR) \
		-DoutputDirectory=$(ROOT)/.bin/protoc-download -Dmdep.overWriteReleases=true
	@mv .bin/protoc-download/protoc-*.exe $@ && chmod +x $@ && touch $@ && rmdir .bin/protoc-download
