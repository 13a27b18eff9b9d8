package proxy

import (
	"fmt"
	"net"
	"slices"
	"sync"
)

const (
	// restingMost is for how many fronts a port rests; Linux chooses among some 7,000.
	restingMost = 4096
	// listensMost is how often the system is asked for a port.
	listensMost = 100
)

// resting are the addresses of the latest fronts, the oldest first.
var resting struct {
	sync.Mutex
	addresses []string
}

// listen listens on a port that no front has had lately. A faulty client may go on calling after its case has ended;
// if a later case had its port, those calls would be in that one's trace, and suffer the harm that was meant for others.
func listen() (net.Listener, error) {
	resting.Lock()
	defer resting.Unlock()
	var refused []net.Listener // stay open until the end, or the system may offer their ports again
	defer func() {
		for _, l := range refused {
			_ = l.Close()
		}
	}()
	for range listensMost {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		if address := l.Addr().String(); !slices.Contains(resting.addresses, address) {
			resting.addresses = append(resting.addresses, address)
			resting.addresses = resting.addresses[max(0, len(resting.addresses)-restingMost):]
			return l, nil
		}
		refused = append(refused, l)
	}
	return nil, fmt.Errorf("%d ports in a row were those of the last %d fronts: the system has too few", listensMost, restingMost)
}
