# Java SDK. Requires JDK 25 or later and Maven 3.10 or later.

# Builds are too short to benefit from the C2 compiler or a concurrent garbage collector.
export MAVEN_OPTS += -XX:TieredStopAtLevel=1 -XX:+UseSerialGC
MVN := mvn -q -B -C -f sdk-java/pom.xml

# Build the SDK and its conformance driver. The driver runs from its own copy of the SDK's jar, so
# the other targets can run at the same time as the conformance suite.
.PHONY: java-driver
java-driver:
	$(MVN) -Pdriver package -Dmaven.test.skip

# Run the tests that use a simulation, or only need a server to answer.
.PHONY: java-test
java-test: build
	$(MVN) test -DexcludedGroups=e2e

# Compile the tests of java-e2e and integrations-java.
.PHONY: java-e2e-build
java-e2e-build:
	$(MVN) -Pintegrations test-compile

# Run the tests that need real time, sockets, processes or garbage collection, the examples and the README snippets.
.PHONY: java-e2e
java-e2e: build
	$(MVN) test -Dgroups=e2e

# Follow the README's install steps.
.PHONY: java-package-test
java-package-test: build
	sdk-java/check-package.sh

# Test the ShedLock and Spring modules on the oldest and latest framework versions, and their example.
# The patterns leave out the client's own tests.
.PHONY: integrations-java
integrations-java: build
	HOLDFAST_BIN=$(ROOT)/bin/holdfast $(MVN) -Pintegrations --fail-at-end test \
		-Dtest='**/shedlock/*Test,**/spring/**/*Test,**/example/*Test' -Dsurefire.failIfNoSpecifiedTests=false

# Compile with warnings as errors, and run Checkstyle.
.PHONY: java-lint
java-lint:
	$(MVN) -Pintegrations,bench,driver test-compile checkstyle:check

# Write Javadoc to sdk-java/holdfast-client/target/reports. Missing documentation is an error.
.PHONY: java-docs
java-docs:
	$(MVN) compile javadoc:javadoc
