package raftnode

import (
	"testing"
	"testing/synctest"
)

func TestGateBlocksWhileClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g gate
		stopped := make(chan struct{})
		g.enter(stopped)
		g.close()
		if g.empty() {
			t.Error("empty = true with an operation in flight")
		}
		entered := make(chan struct{})
		go func() {
			g.enter(stopped)
			close(entered)
		}()
		immediately(t, "a caller is waiting", func() bool {
			g.mu.Lock()
			defer g.mu.Unlock()
			return g.waiting == 1
		})
		g.leave()
		if !g.empty() {
			t.Error("empty = false after leave")
		}
		g.open()
		g.close() // must not lock out the caller that open admitted
		<-entered
		if g.empty() {
			t.Error("the admitted caller is not counted as in flight")
		}
		g.leave()
		g.open()
		g.close()
		close(stopped)
		g.enter(stopped) // must not block
	})
}
