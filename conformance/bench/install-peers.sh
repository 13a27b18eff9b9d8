#!/usr/bin/env bash
# Installs the Debian or Ubuntu packages for Redis and ZooKeeper if they are missing. Their system
# services are not started, because the benchmark runs its own servers.
set -euo pipefail

missing=()
command -v redis-server > /dev/null || missing+=(redis-server)
[[ -e /usr/share/java/zookeeper.jar ]] || missing+=(zookeeper)
command -v java > /dev/null || missing+=(default-jre-headless)
if [[ ${#missing[@]} -eq 0 ]]; then
	exit 0
fi
echo "installing: ${missing[*]}"
if ! command -v apt-get > /dev/null; then
	echo "apt-get not found: install ${missing[*]} manually" >&2
	exit 1
fi
as_root=()
[[ $(id -u) -eq 0 ]] || as_root=(sudo)

# A policy-rc.d that exits with 101 keeps packages from starting services. Keep any existing policy.
policy=/usr/sbin/policy-rc.d
if [[ ! -e $policy ]]; then
	trap '"${as_root[@]}" rm -f "$policy"' EXIT
	printf '#!/bin/sh\nexit 101\n' | "${as_root[@]}" tee "$policy" > /dev/null
	"${as_root[@]}" chmod +x "$policy"
fi
install=("${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "${missing[@]}")
"${install[@]}" || { "${as_root[@]}" apt-get update -q; "${install[@]}"; }
