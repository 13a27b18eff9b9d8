#!/usr/bin/env bash
# usage: go-benchmarks.sh ROUNDS PATTERN [REVISION], at the root of the repository; `make bench-go` calls it.
#
# Runs the Go benchmarks that match, of all modules, and has benchstat sum them up. With a revision it compares the
# working tree with that: both are compiled first, and then take turns package by package, so that a slow minute of the
# machine meets both. What they printed stays in .cache/bench/old.txt and new.txt.
set -euo pipefail

rounds=$1 pattern=$2 revision=${3:-}
out=$PWD/.cache/bench
mkdir -p "$out"
work=$(mktemp -d "$out/go-XXXXXX")
trap 'rm -rf "$work"' EXIT

sides=(new)
ln -s "$PWD" "$work/new"
if [[ -n $revision ]]; then
	sides=(old new)
	mkdir "$work/old"
	git archive "$revision" | tar -x -C "$work/old"
fi

packages=$(git grep --untracked -l '^func Benchmark' -- '*_test.go' | xargs -n1 dirname | sort -u)
rm -f "$out"/{old,new}.txt
for side in "${sides[@]}"; do
	for package in $packages; do
		if [[ -d $work/$side/$package ]]; then
			go -C "$work/$side/$package" test -c -o "$work/bin/$side/$package.test"
		fi
	done
done

for ((round = 1; round <= rounds; round++)); do
	echo "== round $round of $rounds"
	for package in $packages; do
		for side in "${sides[@]}"; do
			binary=$work/bin/$side/$package.test
			if [[ -x $binary ]]; then
				(cd "$work/$side/$package" && "$binary" -test.run '^$' -test.bench "$pattern" -test.benchmem) |
					tee -a "$out/$side.txt" | sed -u -E "/^(PASS$|goos:|goarch:|cpu:)/d; s/^/$side /"
			fi
		done
	done
done

if ! grep -qs '^Benchmark' "$out/new.txt"; then
	echo "no benchmark matches $pattern" >&2
	exit 1
fi
cd "$out"
../../.bin/benchstat "${sides[@]/%/.txt}"
