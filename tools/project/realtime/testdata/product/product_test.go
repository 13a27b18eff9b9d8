package product

import (
	"context"
	"net"
	"net/http/httptest"
	"os"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/hang"
	"github.com/holdfast-dev/holdfast/support"
)

func TestMain(m *testing.M) {
	if os.Getenv("CHILD") != "" {
		nap()
	}
	m.Run()
}

var Nap = nap

func nap() { time.Sleep(time.Second) }

func recurse(f func()) { recurse(f) }

func generic[T any]() { nap() }

func inBubble(t *testing.T, f func(), options ...any) {
	run := func() { f() }
	synctest.Test(t, func(*testing.T) { run(); _ = options })
}

func inSubtest(t *testing.T, f func()) { t.Run("", func(t *testing.T) { inBubble(t, f) }) }

func inBoth(t *testing.T, f func()) { f(); inBubble(t, f) }

func napping() int { nap(); return 0 }

func napper() func() { return func() { nap() } }

type slowWriter struct{}

func (slowWriter) Write([]byte) { nap() }

var cases = []struct{ run func() }{{run: nap}, {func() { nap() }}, {napper()}}

func TestRealDeadline(t *testing.T)       { context.WithTimeout(t.Context(), time.Hour) }
func TestRealElapsed(*testing.T)          { time.Now().Sub(time.Time{}) }
func TestRealCollection(*testing.T)       { runtime.GC() }
func TestRealServer(*testing.T)           { httptest.NewServer(nil) }
func TestRealConnection(*testing.T)       { c, _ := net.Pipe(); c.SetDeadline(time.Time{}) }
func TestRealGeneric(*testing.T)          { generic[int]() }
func TestRealFake(*testing.T)             { _ = slowWriter{} }
func TestRealClosure(*testing.T)          { f := func() { nap() }; go f() }
func TestRealRecursion(*testing.T)        { recurse(nap); nap() }
func TestRealThroughSupport(t *testing.T) { new(support.Server).Start(t) }
func TestRealBeforeBubble(t *testing.T)   { nap(); inBubble(t, nap) }
func TestRealArgument(t *testing.T)       { inBubble(t, nap, napping()) }
func TestRealInBoth(t *testing.T)         { inBoth(t, nap) }
func TestRealTable(*testing.T)            { cases[0].run() }
func FuzzRealSleep(f *testing.F)          { f.Fuzz(func(*testing.T) { nap() }) }

func TestTimestamp(*testing.T)         { time.Now().Add(time.Hour) }
func TestInMemoryServer(t *testing.T)  { httptest.NewTestServer(t, nil) }
func TestHangLimit(t *testing.T)       { hang.Until(t) }
func TestOtherMethod(*testing.T)       { new(support.Server).Name() }
func TestBubble(t *testing.T)          { synctest.Test(t, func(*testing.T) { nap() }) }
func TestNestedWrappers(t *testing.T)  { inSubtest(t, func() { nap() }) }
func TestOption(t *testing.T)          { inBubble(t, nap, 1, func() { nap() }) }
func TestClosureInBubble(t *testing.T) { f := func() { nap() }; inBubble(t, func() { f() }) }
func BenchmarkSleep(*testing.B)        { nap() }

func TestFakeInSignature(*testing.T) { _ = func(slowWriter) {} }

func TestTableInBubble(t *testing.T) {
	for _, c := range cases {
		inBubble(t, c.run)
	}
}
