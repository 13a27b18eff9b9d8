//go:build amd64 && !race

package rpc

import (
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// A few bytes more in one frame once doubled the stack of every session's stream: 40 MiB for ten thousand. If this fails, a
// processor profile of BenchmarkSleepingStreams shows who calls runtime.newstack. Other builds have other frames.
func TestSleepingStreamsHaveSmallStacks(t *testing.T) {
	const streams, most = 1000, 10 << 10 // 4 KiB, as much for a goroutine of the client, and half a doubling
	n := newEventsNode(t, true)
	defer n.hub.Close()
	before, _ := stacks()
	for range streams {
		n.ask(t, connectStreamType, framed(&v1.EventsRequest{SessionId: 1}))
	}
	if after, _ := stacks(); after-before > streams*most {
		t.Errorf("a stream takes %.0f bytes of stacks, want %d at most", (after-before)/streams, most)
	}
}
