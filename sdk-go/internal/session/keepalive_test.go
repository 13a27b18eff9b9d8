package session

import (
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

func TestAnchors(t *testing.T) {
	s := &Session{}
	at := func(sent, took time.Duration, ms int64) {
		s.anchorLocked(transport.Timing{Sent: sent, RTT: took}, &v1.Stamp{TimeMs: ms}, &v1.Deadlines{})
	}
	at(10*time.Second, 0, 5_000)
	if got := s.validUntilLocked(35_000); got != 10*time.Second+29_700*time.Millisecond-minMargin {
		t.Fatal(got)
	}
	at(11*time.Second, 0, 6_500) // cluster time ran fast, so the older anchor is larger
	if got := s.validUntilLocked(35_000); got != 10*time.Second+29_700*time.Millisecond-minMargin {
		t.Fatal(got)
	}
	at(21*time.Second, 0, 15_000) // cluster time ran slow, so the newer anchor is larger
	if got := s.validUntilLocked(35_000); got != 21*time.Second+19_800*time.Millisecond-minMargin {
		t.Fatal(got)
	}
	s.anchorLocked(transport.Timing{Sent: time.Hour}, nil, &v1.Deadlines{SessionMs: 99_000}) // a batch with only errors
	if got := s.validUntilLocked(35_000); got != 21*time.Second+19_800*time.Millisecond-minMargin {
		t.Fatal("a response without a stamp changed the anchor", got)
	}
}

// HF-2.9
func TestDeadlineIsAnchoredAtSendTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fakecluster.New(t)
		f.Serve("n1")
		defer f.Stop()
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "OpenSession" {
				return fakecluster.Fault{RequestDelay: time.Second, ResponseDelay: time.Second}
			}
			return fakecluster.Fault{Hang: call.Method == "RenewSession" || call.Method == "Events"}
		})
		start := time.Now()
		s, closeSession := openSession(t, f)
		defer closeSession()
		<-s.ctx.Done()
		// 99% of the TTL from the send time, minus twice the round trip of 2s.
		want := 30*time.Second*99/100 - 2*2*time.Second
		if d := time.Since(start); d > want || d < want-time.Second {
			t.Fatalf("lost after %v, want %v", d, want)
		}
	})
}
