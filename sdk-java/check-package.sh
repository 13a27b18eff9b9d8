#!/usr/bin/env bash
# Installs what was packaged into a local repository of its own, and builds and runs a program that takes it from
# there, on the module path and on the class path. What others made comes from the user's own repository.
set -euo pipefail
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Settings or options may have moved the user's repository, and only Maven knows.
fetched=$(mvn -B -X -N validate | sed -n 's/.*Using local repository at //p')
cat > "$work/settings.xml" <<SETTINGS
<settings>
  <mirrors>
    <mirror><id>fetched</id><mirrorOf>*</mirrorOf><url>file://${fetched:-$HOME/.m2/repository}</url></mirror>
  </mirrors>
</settings>
SETTINGS
maven() { mvn -q -B -s "$work/settings.xml" -Dmaven.repo.local="$work/repository" "$@"; }

maven install -Dmaven.test.skip
cp -r consumer "$work/consumer"
maven -f "$work/consumer" process-classes

export HOLDFAST_BIN=${HOLDFAST_BIN:-$PWD/../bin/holdfast}
lib="$work/consumer/target/lib" classes="$work/consumer/target/classes"
[[ $(java --module-path "$classes:$lib" --module consumer/consumer.Main) == "works as module dev.holdfast.client" ]]
[[ $(java -cp "$classes:$lib/*" consumer.Main) == "works on the class path" ]]
(cd "$work" && jar xf "$lib"/holdfast-client-*.jar META-INF/LICENSE)
cmp "$work/META-INF/LICENSE" ../LICENSE
echo "the package works in a clean repository, on the module path and on the class path"
