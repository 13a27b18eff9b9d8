#!/usr/bin/env bash
# Follows the README's install steps with an empty local Maven repository, then builds and runs applications outside
# the source tree. Third-party artifacts are copied from the user's own repository.
set -euo pipefail
cd "$(dirname "$0")"
sdk=$PWD work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export HOLDFAST_BIN=${HOLDFAST_BIN:-$sdk/../bin/holdfast}
export MAVEN_OPTS="-XX:TieredStopAtLevel=1 ${MAVEN_OPTS:-}" # the builds are short
old_grpc=1.63.0

fail() { printf '%s\n' "$@" >&2; exit 1; }

# readme LANGUAGE N prints the README's Nth code block in that language.
readme() { awk -v fence='```'"$1" -v n="$2" '/^```/ { on = ($0 == fence && ++seen == n); next } on' "$sdk/README.md"; }

# application NAME XML builds a copy of the consumer project with XML in place of its dependency sections.
application() {
  mkdir -p "$1"
  { sed '/<dependencyManagement>/,$d' "$sdk/consumer/pom.xml"; echo "$2"; sed -n '/<build>/,$p' "$sdk/consumer/pom.xml"; } > "$1/pom.xml"
  mvn -f "$1" process-classes
}

# succeeds PATTERN ARGS and fails PATTERN ARGS run Java and match its output.
succeeds() {
  local out
  out=$(java --enable-native-access=ALL-UNNAMED "${@:2}" 2> stderr) && [[ $out == $1 ]] || fail "expected: $1" "got: $out" "$(cat stderr)"
  ! grep -v -e 'Picked up ' -e '^$' stderr || fail "unexpected output on stderr"
}
fails() {
  local out
  ! out=$(java "${@:2}" 2>&1) && [[ $out == $1 ]] || fail "expected a failure: $1" "got: $out"
}

# Fetch everything that the builds below need, and ask Maven where the user's repository is.
log=$(mvn -B -X package install:help dependency:get -Dmaven.test.skip -Dartifact=io.grpc:grpc-stub:$old_grpc) || fail "$log"
log+=$(mvn -B -N dependency:get -Dartifact="io.grpc:grpc-protobuf:$(readme xml 2 | sed -n 's|.*<version>\(.*\)<.*|\1|p')") || fail "$log"
fetched=$(sed -n 's/.*Using local repository at //p' <<< "$log")
cat > "$work/settings.xml" <<SETTINGS
<settings>
  <mirrors>
    <mirror><id>fetched</id><mirrorOf>*</mirrorOf><url>file://${fetched:-$HOME/.m2/repository}</url></mirror>
  </mirrors>
</settings>
SETTINGS
mvn() { command mvn -q -B -s "$work/settings.xml" -Dmaven.repo.local="$work/repository" "$@"; }

# The README's install command, dependency and first example.
cd "$work"
mkdir -p holdfast/sdk-java holdfast/proto readme/src/main/java
tar -C "$sdk" --exclude target -cf - . | tar -C holdfast/sdk-java -xf -
cp -r "$sdk/../proto/holdfast" holdfast/proto
(cd holdfast && eval "$(readme sh 1)")
cat > readme/src/main/java/Example.java <<JAVA
$(readme java 1 | grep '^import ')
public class Example {
  public static void main(String[] args) {
    try (var server = dev.holdfast.testing.Server.start()) {
      $(readme java 1 | sed -e '/^import /d' -e 's|"http://127.0.0.1:7480"|server.url()|')
    }
  }
}
JAVA
application readme "<dependencies>$(readme xml 1)</dependencies>"
succeeds 'held with token [1-9]*' -cp 'readme/target/classes:readme/target/lib/*' Example
! ls readme/target/lib | grep -E 'slf4j|log4j|logback' || fail "the client must leave logging libraries to the application"
! ls readme/target/lib | grep junit || fail "JUnit must not be a dependency of applications"

# The BOM, the module path and the license.
cp -r "$sdk/consumer" consumer
mvn -f consumer process-classes
classes=consumer/target/classes
succeeds 'works as module dev.holdfast.client' --enable-native-access=io.grpc.netty.shaded \
  --module-path $classes:consumer/target/lib --module consumer/consumer.Main
succeeds 'works on the class path' -cp "$classes:consumer/target/lib/*" consumer.Main
jar xf consumer/target/lib/holdfast-client-*.jar META-INF/LICENSE
cmp META-INF/LICENSE "$sdk/../LICENSE"

# A single-jar build keeps one copy of each file in META-INF/services, so it can lose all of grpc-core's.
mkdir unmerged
cp -r consumer/target/lib unmerged/lib
(cd unmerged && jar xf lib/grpc-core-*.jar && rm -r lib/grpc-core-*.jar META-INF/services)
succeeds 'works on the class path' -cp "$classes:unmerged:unmerged/lib/*" consumer.Main
rm unmerged/lib/grpc-netty-shaded-*.jar
fails '*cannot load gRPC*META-INF/services*Holdfast.connect*' -cp "$classes:unmerged:unmerged/lib/*" consumer.Main

# An older grpc-stub that is declared first downgrades grpc-api, but not the transport.
dependencies="<dependencies>
  <dependency><groupId>io.grpc</groupId><artifactId>grpc-stub</artifactId><version>$old_grpc</version></dependency>
  $(readme xml 1)
</dependencies>"
application mixed "$dependencies"
mismatch="*mismatched gRPC versions*grpc-api=$old_grpc*grpc-bom*Holdfast.connect*"
fails "$mismatch" -cp "$classes:mixed/target/lib/*" consumer.Main
fails "$mismatch" --module-path $classes:mixed/target/lib --module consumer/consumer.Main
mkdir merged # like a merged jar, unpacked classes have no version
(cd merged && jar xf ../mixed/target/lib/grpc-api-*.jar)
fails '*cannot load gRPC*grpc-bom*Holdfast.connect*' -cp "$classes:merged:mixed/target/lib/*" consumer.Main
application aligned "$(readme xml 2)$dependencies"
succeeds 'works on the class path' -cp "$classes:aligned/target/lib/*" consumer.Main

# A grpc-protobuf that is declared first replaces the client's protobuf with its own.
application protobuf "$(readme xml 2)<dependencies>
  <dependency><groupId>io.grpc</groupId><artifactId>grpc-protobuf</artifactId></dependency>
  $(readme xml 1)
</dependencies>"
ls protobuf/target/lib/protobuf-java-3.* > /dev/null || fail "gRPC no longer uses protobuf 3: raise protobuf.oldest"
succeeds 'works on the class path' --sun-misc-unsafe-memory-access=allow -cp "$classes:protobuf/target/lib/*" consumer.Main

echo "the package works as the README describes, on the module path and on the class path"
