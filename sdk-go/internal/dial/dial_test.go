package dial

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func resolveTo(ips ...string) func(context.Context, string, string) ([]netip.Addr, error) {
	return func(context.Context, string, string) (found []netip.Addr, _ error) {
		for _, ip := range ips {
			found = append(found, netip.MustParseAddr(ip))
		}
		return found, nil
	}
}

// HF-11.7: an address that drops packets must not hide the others.
func TestEveryAddressIsTried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		triedFirst := map[string]bool{}
		for range 100 {
			var tried []string
			start := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), rotationBudget)
			_, err := connect(ctx, "tcp", "locks:1", resolveTo("10.0.0.1", "::1", "::ffff:10.0.0.2", "10.0.0.3"),
				func(ctx context.Context, _, address string) (net.Conn, error) {
					if ctx.Err() == nil {
						tried = append(tried, address)
					}
					<-ctx.Done()
					return nil, ctx.Err()
				})
			cancel()
			if took := time.Since(start); err == nil || took != rotationBudget || len(tried) != 4 {
				t.Fatalf("took %v, tried %v, got %v", took, tried, err)
			}
			triedFirst[tried[0]] = true
			slices.Sort(tried[:3])
			if !slices.Equal(tried, []string{"10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1", "[::1]:1"}) {
				t.Fatalf("tried %v", tried)
			}
		}
		if len(triedFirst) != 3 {
			t.Errorf("tried only %v first, want every IPv4 address", triedFirst)
		}
	})
}

// HF-11.7: clients that redial after 2s would add to the load of a node that is slow to accept.
func TestLastAddressGetsRemainingTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, address := range []string{"10.0.0.1:1", "locks:1"} {
			ctx, cancel := context.WithTimeout(t.Context(), 12*time.Second)
			_, err := connect(ctx, "tcp", address, resolveTo("10.0.0.1", "10.0.0.2", "10.0.0.3"),
				func(ctx context.Context, _, _ string) (net.Conn, error) {
					select {
					case <-time.After(10 * time.Second):
						return &net.TCPConn{}, nil
					case <-ctx.Done():
						return nil, ctx.Err()
					}
				})
			cancel()
			if err != nil {
				t.Errorf("%s: %v", address, err)
			}
		}
	})
}

func TestDialTimeout(t *testing.T) {
	if _, err := Within(0)(t.Context(), "tcp", "127.0.0.1:1"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}

func TestTCP(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	for _, host := range []string{"127.0.0.1", "localhost"} {
		conn, err := Within(12*time.Second)(t.Context(), "tcp", net.JoinHostPort(host, port))
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.Close()
	}
	var op *net.OpError // callers rely on this type to conclude that nothing was sent
	if _, err := Within(12*time.Second)(t.Context(), "tcp", "no..name:1"); !errors.As(err, &op) || op.Op != "dial" {
		t.Errorf("got %v", err)
	}
}
