//go:build !linux

package supervise

import "syscall"

// Without a subreaper, only the command's process group is tracked.

func adoptOrphans() error { return nil }

func descendants([]process) []process { return nil }

func commandAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func killGroupOnExit(int) (cancel func()) { return func() {} }
