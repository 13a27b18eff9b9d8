// Package loadgen implements `holdfast bench`. It generates load, measures throughput and latency,
// and checks the results for correctness. It uses only the public Go SDK and the generated Connect
// clients. DESIGN.md describes the methodology.
package loadgen
