package peerport

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// earlierNode answers handshakes like a follower of commit 9e9b5447, or of 810b1277 if it knows probes.
func earlierNode(t *testing.T, node string, knowsProbes bool) (address string) {
	l, err := network.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			result := statusOK
			if theirs, _ := readHello(conn); Kind(theirs.kind) == kindProbe {
				result = map[bool]status{false: statusBadKind, true: statusProbed}[knowsProbes]
			}
			_ = hello{version: version, kind: byte(result), cluster: "c", node: node}.write(conn)
			_ = conn.Close()
		}
	})
	t.Cleanup(func() { _ = l.Close(); running.Wait() })
	return l.Addr().String()
}

// dialAs performs the handshake of an earlier build.
func dialAs(t *testing.T, p *Port, node string, standing Standing) error {
	conn, err := network.DialContext(t.Context(), "tcp", p.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ours := hello{version: version, kind: byte(kindRaft), cluster: "c", node: node, standing: standing}
	_, err = clientHandshake(conn, "", p.Addr(), ours, time.Now().Add(time.Minute))
	return err
}

func wantRefusal(t *testing.T, what string, err error, refused bool) {
	t.Helper()
	if refused != (err != nil) || refused && !strings.Contains(err.Error(), "commit 9e9b5447") {
		t.Errorf("%s: got %v, want a refusal by name: %t", what, err, refused)
	}
}

// HF-10.20
func TestRefuses9e9b5447ButNot810b1277(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := listen(t, "a", "c")
		echo(t, p.Raft())
		for node, refused := range map[string]bool{"9e": true, "81": false} {
			address := earlierNode(t, node, !refused)
			for range 2 {
				_, err := p.Probe(t.Context(), node, address)
				wantRefusal(t, "dial to "+node, err, refused)
			}
			wantRefusal(t, "dial from "+node, dialAs(t, p, node, Standing{}), refused)
			wantRefusal(t, "build of "+node, p.CheckBuild(node), refused)
		}
		_, err := listen(t, "9e", "c").Raft().Dial("a", p.Addr(), time.Minute)
		wantRefusal(t, "dial after the upgrade", err, false)
		wantRefusal(t, "build after the upgrade", p.CheckBuild("9e"), false)
	})
}

// HF-10.20: a leader of 9e9b5447 may dial before this node has dialed it.
func TestExpectV0RefusesUnidentifiedDialers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := listen(t, "a", "c")
		echo(t, p.Raft())
		wantRefusal(t, "before", dialAs(t, p, "b", Standing{}), false)
		p.ExpectV0()
		wantRefusal(t, "unidentified", dialAs(t, p, "b", Standing{}), true)
		wantRefusal(t, "leader of 810b1277", dialAs(t, p, "b", Standing{Quorum: true}), false)
	})
}
