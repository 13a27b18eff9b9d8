//go:build !linux

package admission

import "net"

// hasHungUp needs Linux's TCP_INFO. Without it, net/http notices a closed connection once it has read the request.
func hasHungUp(net.Conn) bool { return false }
