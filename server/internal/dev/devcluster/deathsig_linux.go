package devcluster

import "syscall"

// DieWithParent makes the kernel kill the child when the thread that started it exits. Start the
// child from a goroutine that stays locked to its thread for the life of the process.
func DieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }
