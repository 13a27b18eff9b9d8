// Package crash repeatedly kills real server processes under load. It checks mutual exclusion,
// durability of acknowledged grants (HF-10.1), monotonic fencing tokens (HF-6.1), deduplication of
// retries (HF-7.1) and availability (HF-10.3). It also measures lease expiry latency (HF-2.7).
//
//	go test                                                  # short run
//	go test -v -run TestKillRounds -rounds 200 -timeout 60m  # long run
//	go test -v -run TestKillRounds -seed 17                  # repeat a kill schedule
//
// The seed determines the kill schedule, but not the workload or its timing.
package crash
