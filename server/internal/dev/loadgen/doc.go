// Package loadgen implements `holdfast bench`. It generates load, measures throughput and latency,
// and checks the results for correctness. It uses only the public Go SDK. DESIGN.md describes
// the methodology.
package loadgen
