//go:build unix && !linux

package proc

import "syscall"

// dieWithParent is a no-op on platforms other than Linux.
func dieWithParent(*syscall.SysProcAttr) {}
