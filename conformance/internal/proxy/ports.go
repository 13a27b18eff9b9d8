package proxy

import (
	"fmt"
	"net"
	"slices"
	"sync"
)

const (
	// maxRecentPorts is the number of recently used ports to avoid. Linux picks from about 7,000.
	maxRecentPorts    = 4096
	maxListenAttempts = 100
)

// recent holds the addresses of the latest endpoints, oldest first.
var recent struct {
	sync.Mutex
	addresses []string
}

// listen opens a listener on a port that no recent endpoint has used. A buggy client may keep
// calling after its case ends. If a later case reused the port, those calls would pollute its trace
// and consume its fault rules.
func listen() (net.Listener, error) {
	recent.Lock()
	defer recent.Unlock()
	var rejected []net.Listener // kept open so that the kernel does not offer them again
	defer func() {
		for _, l := range rejected {
			_ = l.Close()
		}
	}()
	for range maxListenAttempts {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		if address := l.Addr().String(); !slices.Contains(recent.addresses, address) {
			recent.addresses = append(recent.addresses, address)
			recent.addresses = recent.addresses[max(0, len(recent.addresses)-maxRecentPorts):]
			return l, nil
		}
		rejected = append(rejected, l)
	}
	return nil, fmt.Errorf("ephemeral port range is too small: %d attempts all returned one of the last %d ports used", maxListenAttempts, maxRecentPorts)
}
