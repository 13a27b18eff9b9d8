// Package modelcheck compares the lock table with the independent reference model in
// conformance/model on randomly generated scenarios. After each batch it compares results, events,
// state and read views, and checks the table's invariants. It also periodically restores the table
// from a snapshot, and checks every answer that the history calls complete or the statistics call exact.
// Scenarios are deterministic, so a seed reproduces a failure exactly.
//
// By default the comparison runs 30,000 commands, with seeds that start at the current time. It logs
// the first seed, which -seed accepts. Other modes:
//
//	go test -run TableAndModel -commands 10000000 -shards 2 -timeout 2h
//	go test -run TableAndModel -replay SEED
//	go test -fuzz FuzzTable -fuzzminimizetime 5s
//
// MODELCHECK_COMMANDS and MODELCHECK_SEED set the defaults of -commands and -seed.
package modelcheck
