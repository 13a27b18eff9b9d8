//go:build !linux

package servers

import "errors"

// FillDisk is implemented only on Linux.
func (n *Node) FillDisk() error { return errors.New("simulating a full disk requires Linux") }
