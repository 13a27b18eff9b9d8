// Package stats tests lock statistics on real nodes. `make bench-observability` runs its benchmarks,
// which measure the cost of statistics and history.
package stats
