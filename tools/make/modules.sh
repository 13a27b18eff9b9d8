#!/usr/bin/env bash
# Maintains the Go modules that users install from Git. Without a tag, one of them can require another only by
# commit, and `go install` refuses a go.mod with replace directives. In a checkout, go.work ignores these pins.
# Like any Go requirement, a pin is a minimum version, which `make install-e2e` tests. Only a release needs current ones.
#
#   modules.sh pin           makes them require each other at HEAD
#   modules.sh check         fails if a pin is not in HEAD's history
#   modules.sh current       also fails if a pin has other code than HEAD
#   modules.sh tidy [-diff]  runs `go mod tidy` for the server, with the checkout in place of the pins
set -euo pipefail
cd "$(dirname "$0")/../.."

repository=github.com/holdfast-dev/holdfast
dependents=(sdk-go sdk-go/gocronlock sdk-go/k8slock server)

# pins MODULE prints the directory and version of each module of this repository that MODULE requires.
pins() { sed -nE "s|^\t$repository/([^ ]+) (v[^ ]+).*|\1 \2|p" "$1/go.mod"; }

case ${1:-} in
pin)
	version=v0.0.0-$(TZ=UTC git log -1 --abbrev=12 --date=format-local:%Y%m%d%H%M%S --format=%cd-%h)
	for module in "${dependents[@]}"; do
		for dir in $(pins "$module" | cut -d' ' -f1); do go mod edit -require "$repository/$dir@$version" "$module/go.mod"; done
	done
	;;
check | current)
	for module in "${dependents[@]}"; do
		pins "$module" | while read -r dir version; do
			if ! git merge-base --is-ancestor "${version##*-}" HEAD; then
				problem="a commit of $dir that is not in this branch"
			elif [[ $1 == current ]] && ! git diff --quiet "${version##*-}" HEAD -- "$dir/*.go" ':!*_test.go' ':!sdk-go/gocronlock' ':!sdk-go/k8slock'; then
				problem="an outdated $dir"
			else
				continue
			fi
			echo "$module/go.mod requires $problem: run 'make pin-modules' and commit the result" >&2
			exit 1
		done
	done
	;;
tidy)
	copy=$(mktemp -d)
	trap 'rm -rf "$copy"' EXIT
	cp server/go.mod server/go.sum "$copy"
	go mod edit -replace "$repository/proto=../proto" -replace "$repository/sdk-go=../sdk-go" "$copy/go.mod"
	GOWORK=off go -C server mod tidy -modfile "$copy/go.mod" "${@:2}"
	if [[ $# == 1 ]]; then
		go mod edit -dropreplace "$repository/proto" -dropreplace "$repository/sdk-go" "$copy/go.mod"
		cp "$copy/go.mod" "$copy/go.sum" server
	fi
	;;
*)
	echo "usage: $0 pin | check | current | tidy [-diff]" >&2
	exit 2
	;;
esac
