//go:build unix && !linux

package proc

import "syscall"

// dieWithParent is implemented only on Linux.
func dieWithParent(*syscall.SysProcAttr) {}

// awaitStop is a no-op, because there is no portable way to wait without reaping the child.
func awaitStop(int) {}
