// Package history tests the lock history and its CLI against real server processes.
package history
