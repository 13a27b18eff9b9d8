#!/bin/bash
# Runs every minute. Publishes the metrics for the alarms, and requests a new instance after ten
# consecutive failures of /healthz. It ignores readiness, which a new instance would not restore.
set -euo pipefail
source /opt/holdfast/env

failures=/run/holdfast-health-failures
was_ready=/opt/holdfast/was-ready
replaced=/var/lib/holdfast/replaced-instances # since the last one that lasted a day

# The unit always restarts, so it stays "failed" only after a stop that ended in an error or a kill.
stopped_by_operator() {
	[[ $(systemctl is-active holdfast) =~ ^(inactive|failed)$ && $(systemctl is-active holdfast-boot@setup) == inactive ]]
}

request_new_instance() {
	local id
	id=$(< /var/lib/cloud/data/instance-id)
	if [[ ! -e $was_ready ]]; then
		echo "keeping this instance, because it has never been ready"
	elif touch "$replaced" && (($(grep -cvx "$id" "$replaced") >= 3)); then
		echo "keeping this instance, because three replacements have not helped"
	else
		grep -qx "$id" "$replaced" || echo "$id" >> "$replaced"
		sync "$replaced"
		echo "requesting a new instance"
		aws autoscaling set-instance-health --health-status Unhealthy --instance-id "$id"
	fi
}

if ! curl --silent --fail --max-time 10 "http://$ADDRESS:7483/healthz"; then
	if stopped_by_operator; then
		rm -f "$failures"
		exit
	fi
	date >> "$failures"
	if (($(wc -l < "$failures") >= 10)); then
		echo "the server has been down since $(head -1 "$failures")"
		request_new_instance
	fi
	exit
fi
rm -f "$failures"
if curl --silent --fail --max-time 10 "http://$ADDRESS:7483/readyz"; then
	[[ -e $was_ready ]] || touch "$was_ready"
	[[ -z $(find "$was_ready" -mtime +0) ]] || rm -f "$replaced"
fi

# The token goes through a pipe, because other users can read a command line.
metrics=$(echo "Authorization: Bearer $(< "$HOLDFAST_AUTH_TOKEN_FILE")" |
	curl --silent --show-error --fail --max-time 10 --header @- --cacert "$HOLDFAST_CACERT" "https://$ADDRESS:7482/metrics")
data=$(awk -v cluster="$CLUSTER" -v now="$(date +%s)" '
	function put(name, value) {
		printf "%s{\"MetricName\":\"%s\",\"Value\":%f,\"Dimensions\":[{\"Name\":\"Cluster\",\"Value\":\"%s\"}]}", comma, name, value, cluster
		comma = ","
	}
	/^holdfast_ready / { put("Ready", $2) }
	/^holdfast_failure_tolerance / { put("FailureTolerance", $2) }
	/^holdfast_state_hash_mismatches_total / { put("StateHashMismatches", $2) }
	/^holdfast_memory_usage_ratio / { put("MemoryUsage", $2) }
	/^holdfast_backup_failing / { put("BackupFailing", $2) }
	/^holdfast_backup_archive_lag_seconds / { put("ArchiveLagSeconds", $2) }
	/^holdfast_audit_write_failing / { put("AuditFailing", $2) }
	/^holdfast_tls_certificate_expiry.*"client"/ { put("CertificateDays", ($2 - now) / 86400) }
	/^holdfast_tls_ca_expiry.*"client"/ { put("CADays", ($2 - now) / 86400) }
	/^holdfast_disk_available_bytes.*"data"/ { available = $2 }
	/^holdfast_disk_size_bytes.*"data"/ { size = $2 }
	END { if (size > 0) put("DiskAvailable", available / size) }
' <<< "$metrics")
aws cloudwatch put-metric-data --namespace Holdfast --metric-data "[$data]"
