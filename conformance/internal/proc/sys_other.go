//go:build unix && !linux

package proc

import "syscall"

// dieWithParent does nothing where the kernel cannot do it.
func dieWithParent(*syscall.SysProcAttr) {}

// awaitStop does not wait where that cannot be done without taking the end of the child from whoever waits for it.
func awaitStop(int) {}
