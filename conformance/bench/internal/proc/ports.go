package proc

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
)

// FreePorts returns the first of n consecutive free loopback ports below the ephemeral range.
func FreePorts(n int) (first int, err error) {
	const low, high = 10_000, 32_000
	for range 100 {
		first := low + rand.IntN(high-low-n)
		if portsFree(first, n) {
			return first, nil
		}
	}
	return 0, errors.New("no free ports found")
}

func portsFree(first, n int) bool {
	for port := first; port < first+n; port++ {
		l, err := net.Listen("tcp", Address(port))
		if err != nil {
			return false
		}
		_ = l.Close()
	}
	return true
}

// Address returns the loopback address for port.
func Address(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
