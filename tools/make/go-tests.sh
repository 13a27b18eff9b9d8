#!/usr/bin/env bash
# Compiles Go tests and runs them later, so that tests that use real time do not share the CPU with the compiler.
#
#   go-tests.sh build SET ARGUMENT...  compiles what `go test ARGUMENT...` would run into .cache/tests/SET
#   go-tests.sh run SET JOBS FLAG...   runs JOBS of those packages at a time, with flags such as -test.run
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd -P)
script=$root/tools/make/go-tests.sh
set=$2 dir=$root/.cache/tests/$2

case $1 in
build)
	rm -rf "$dir" && mkdir -p "$dir"
	# `go test -c` cannot write two packages with the same name. The output reports a success for tests that have not run.
	go test -vet=off -count=1 -exec "'$script' keep $set" "${@:3}" | sed -E '/^(ok|\?) /d'
	;;
keep) # go test calls this in the package's directory.
	package=$(pwd -P)
	package=${package#"$root"/}
	mkdir -p "$dir/$package"
	cp "$3" "$dir/$package/package.test"
	;;
run)
	packages=$(cd "$dir" && find . -name package.test | sed 's|^\./||; s|/package.test$||' | sort)
	[[ -n $packages ]] || { echo "$dir has no tests" >&2; exit 1; }
	xargs -P "$3" -I '{}' "$script" package "$set" '{}' "${@:4}" <<< "$packages"
	;;
package)
	cd "$root/$3"
	if "$dir/$3/package.test" -test.paniconexit0 -test.timeout 10m "${@:4}" > "$dir/$3/package.log" 2>&1; then
		printf 'ok    %-60s %4ss\n' "$3" "$SECONDS"
	else
		cat "$dir/$3/package.log"
		printf 'FAIL  %-60s %4ss\n' "$3" "$SECONDS"
		exit 1
	fi
	;;
*)
	echo "usage: $0 build SET ARGUMENT... | run SET JOBS FLAG..." >&2
	exit 2
	;;
esac
