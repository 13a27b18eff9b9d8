// Package tenants tests that a hostile or greedy client cannot harm other clients. It runs real
// server processes on the loopback interface.
package tenants
