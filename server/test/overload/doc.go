// Package overload tests real clusters with the crowds that occur in production (HF-10.10). Each test keeps
// bystanders that only hold a lock, and fails if any client loses its session or the cluster its leader.
//
// The crowd runs in copies of the test executable, because one process would run out of file descriptors.
// `make overload` runs the tests.
package overload
