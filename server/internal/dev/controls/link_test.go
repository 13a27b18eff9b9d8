package controls

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

func TestCutPutsLocksAtRiskUntilRestored(t *testing.T) {
	n := startNode(t)
	ttl := holdfast.WithTTL(6 * time.Second)
	h, other := acquire(t, n.client("l", ttl), "a"), acquire(t, n.client("m", ttl), "b")
	n.cut("l")
	receive(t, "the risk", h.AtRisk())
	must(t, other.Renew(t.Context()))
	n.do("restore?link=l")
	must(t, h.Renew(t.Context()))
	n.advance(time.Hour)
	must(t, h.Renew(t.Context()))
}

func TestCutClientLearnsOfExpiries(t *testing.T) {
	n := startNode(t)
	c, direct := n.client("l", holdfast.WithTTL(time.Hour)), n.client("")
	h, leased := acquire(t, c, "a"), acquire(t, c, "b", holdfast.WithLease(10*time.Minute))
	n.cut("l")
	n.advance(59 * time.Minute)
	expectExpiry(t, leased)
	expectFree(t, direct, "a", false)
	must(t, h.Check())
	n.advance(time.Minute)
	expectFree(t, direct, "a", true)
	expectExpiry(t, h)

	// The cut also applies to the client's next session.
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := c.Lock("a").Acquire(ctx); err == nil {
		t.Fatal("a client that is cut off acquired a lock")
	}
	n.do("restore?link=l")
	acquire(t, c, "a")
}

func TestCutDelaysGrantsAndRevocations(t *testing.T) {
	n := startNode(t)
	c, direct := n.client("l"), n.client("")
	h := acquire(t, c, "a")
	session := n.do("hold?name=b")
	result := enqueue(t, c, direct, "b")
	n.cut("l")
	n.do("release?session=" + session)
	must(t, direct.Admin().RevokeGrant(t.Context(), h.Ref(), "test"))
	select {
	case err := <-result:
		t.Fatalf("the acquire returned %v while its client was cut off", err)
	case <-h.Lost():
		t.Fatal("the client learned of a revocation while it was cut off")
	case <-time.After(200 * time.Millisecond):
	}
	n.do("restore?link=l")
	must(t, receive(t, "the grant", result))
	receive(t, "the revocation", h.Lost())
}

func TestCutDoesNotDelayShutdown(t *testing.T) {
	n := startNode(t)
	n.do("cut?link=l")
	conn, err := net.Dial("tcp", n.ClientAddr())
	must(t, err)
	defer conn.Close()
	fmt.Fprint(conn, "POST /links/l/holdfast.v1.LockService/Acquire HTTP/1.1\r\n"+
		"Host: localhost\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n{}")
	_, err = conn.Read(make([]byte, 1)) // "100 Continue" shows that the request has reached the link
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), wait.Timeout)
	defer cancel()
	n.Stop(ctx)
	must(t, ctx.Err())
}
