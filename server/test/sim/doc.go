// Package sim runs whole clusters in one process on virtual time, and injects network, process,
// disk and clock faults. It contains only tests. See DESIGN.md for its design and limitations.
//
//	go test -run TestRandomFaults                          # run for 9 seconds
//	go test -run TestRandomFaults -rounds 1000 -timeout 0  # run 1,000 simulations
//	go test -run TestRandomFaults -replay SEED             # rerun a failed seed
package sim
