package transport

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

// resolver fails until it has addresses, and blocks while it hangs.
type resolver struct {
	mu      sync.Mutex
	addrs   []netip.Addr
	hangs   bool
	lookups int
}

func (r *resolver) set(addrs ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addrs = nil
	for _, addr := range addrs {
		r.addrs = append(r.addrs, netip.MustParseAddr(addr))
	}
}

func (r *resolver) lookUp(ctx context.Context, _, name string) ([]netip.Addr, error) {
	r.mu.Lock()
	addrs, hangs := r.addrs, r.hangs
	r.lookups++
	r.mu.Unlock()
	if hangs {
		<-ctx.Done()
	}
	if hangs || len(addrs) == 0 {
		return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	return addrs, nil
}

func newNamedTransport(t *testing.T, url string, addrs ...string) (*Transport, *resolver) {
	t.Helper()
	r, tr := new(resolver), newTestTransport(t, url)
	r.set(addrs...)
	tr.cfg.LookupIP = r.lookUp
	return tr, r
}

func addressesOf(tr *Transport) []string {
	var addrs []string
	for _, n := range tr.Nodes() {
		addrs = append(addrs, n.endpoint.addr.String())
	}
	return addrs
}

// HF-11.39
func TestAddressesAreShuffledWithinTheirFamily(t *testing.T) {
	first := map[string]bool{}
	for range 100 {
		tr, _ := newNamedTransport(t, "locks", "192.0.2.1", "2001:db8::1", "::ffff:192.0.2.2", "192.0.2.3", "192.0.2.3")
		got := addressesOf(tr)
		first[got[0]] = true
		slices.Sort(got[:3])
		if want := []string{"192.0.2.1", "192.0.2.2", "192.0.2.3", "2001:db8::1"}; !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
	if len(first) != 3 {
		t.Errorf("only %v came first, want every IPv4 address", first)
	}
}

// HF-11.39
func TestFailureUpdatesAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, r := newNamedTransport(t, "locks", "192.0.2.1", "192.0.2.2")
		before := addressesOf(tr)
		failed, working := tr.Endpoints()[0], tr.Endpoints()[1]
		fail := func() {
			for range 10 {
				tr.rotate(failed, &apierror.Error{Reason: apierror.Unavailable})
			}
			time.Sleep(2 * minLookupInterval)
			synctest.Wait()
		}

		r.set()
		fail()
		if got := addressesOf(tr); !slices.Equal(got, before) || r.lookups != 2 {
			t.Fatalf("got %v after %d lookups, want %v after 2", got, r.lookups, before)
		}
		r.set("192.0.2.3", before[1])
		fail()
		if got, want := addressesOf(tr), []string{before[1], "192.0.2.3"}; !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
		if ep, _, _ := tr.pick(CallOptions{BypassBreaker: true}); ep != working {
			t.Errorf("calls moved to %v, want %v", ep.addr, working.addr)
		}
	})
}

// HF-11.39
func TestHangingResolverDelaysOnlyTheFirstCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, r := newNamedTransport(t, "locks")
		r.hangs = true
		start := time.Now()
		tr.AwaitAddresses(t.Context())
		tr.AwaitAddresses(t.Context())
		if waited := time.Since(start); waited != firstLookupWait {
			t.Errorf("waited %v, want %v", waited, firstLookupWait)
		}
	})
}

// HF-11.39: the CLI's calls reach the working address, and keep the name in the request.
func TestInvokePassesSilentAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.Header().Set("Seen-Host", r.Host) }))
		tr, _ := newNamedTransport(t, "locks:7480", "2001:db8::1", "127.0.0.1")
		tr.cfg.Generic = new(Generic)
		tr.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == "127.0.0.1:7480" {
				return dialerOf(server)(ctx, network, address)
			}
			silent, _ := net.Pipe()
			context.AfterFunc(t.Context(), func() { _ = silent.Close() })
			return silent, nil
		}
		host, err := Invoke(t.Context(), NewRouter(tr, ""), InvokeOptions{}, func(ctx context.Context, n Node) (string, error) {
			req, _ := http.NewRequestWithContext(ctx, http.MethodPost, n.URL(), nil)
			resp, err := n.Do(req)
			if err != nil {
				return "", err
			}
			return resp.Header.Get("Seen-Host"), resp.Body.Close()
		})
		if err != nil || host != "locks:7480" {
			t.Errorf("got %q, %v", host, err)
		}
	})
}

// Callers conclude from the type that nothing was sent.
func TestUnknownNameIsADialError(t *testing.T) {
	tr, _ := newNamedTransport(t, "locks")
	_, err := tr.dialer(tr.Endpoints()[0])(t.Context(), "tcp", "locks:80")
	op, _ := errors.AsType[*net.OpError](err)
	if _, dns := errors.AsType[*net.DNSError](err); op == nil || op.Op != "dial" || !dns {
		t.Errorf("got %v", err)
	}
}
