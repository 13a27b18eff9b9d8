// Package chaos injects process, network and disk faults into clusters of real server processes. It
// verifies the recorded client history against the Raft log, checks linearizability with Porcupine,
// and counts lost updates in a register protected by fencing tokens. See DESIGN.md.
package chaos
