// Package lite tests the binary that `make run` builds, which has no cloud drivers.
package lite
