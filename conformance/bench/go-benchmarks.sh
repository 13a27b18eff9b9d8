#!/usr/bin/env bash
# Usage: go-benchmarks.sh ROUNDS PATTERN [REVISION]
#
# Runs the Go benchmarks that match PATTERN in all modules and summarizes them with benchstat.
# With REVISION, it alternates between that revision and the working tree for each package, so that
# machine noise affects both. Raw output is saved in .cache/bench/{old,new}.txt.
# Run it from the repository root, normally through `make bench-go`.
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
