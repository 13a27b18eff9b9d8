//go:build unix && !linux

package devcluster

import "syscall"

// DieWithParent is a no-op outside Linux, so children survive if their parent is killed.
func DieWithParent(*syscall.SysProcAttr) {}
