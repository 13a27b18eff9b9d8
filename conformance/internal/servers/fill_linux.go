package servers

import "golang.org/x/sys/unix"

// FillDisk simulates a full disk by setting the node's file size limit to zero.
func (n *Node) FillDisk() error {
	return unix.Prlimit(n.process.PID(), unix.RLIMIT_FSIZE, &unix.Rlimit{}, nil)
}
