//go:build !linux

package admission

import (
	"net"
	"time"
)

// Both functions need Linux's TCP_INFO. Without it, the node accepts every connection in the backlog, and
// net/http notices a closed one once it has read the request.

func hasHungUp(net.Conn) bool { return false }

func idleTime(net.Conn) time.Duration { return 0 }
