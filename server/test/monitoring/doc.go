// Package monitoring tests the metrics reference, the runbooks and server/deploy/monitoring with real
// nodes. It needs prometheus, promtool, and prometheus-alertmanager or alertmanager on PATH.
package monitoring
