// Package cost measures the effect of the security features on throughput. Run `make bench-security`.
package cost
