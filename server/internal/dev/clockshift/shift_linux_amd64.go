//go:build clockshift || failpoints

package clockshift

import (
	"os"
	"slices"
	"sync/atomic"
	"time"
)

// The Go runtime reads both clocks through a pointer to the kernel's clock_gettime, which install replaces.
// Go bypasses libc, so libfaketime has no effect, and an overlay of package time would recompile every package.
var (
	kernelClock   uintptr
	offsetSeconds int64
)

func install()
func shiftedClock()

func init() {
	dir := os.Getenv(DirEnv)
	if dir == "" {
		return
	}
	file := controlFile(dir, "")
	if i := slices.Index(os.Args, "--name"); i >= 0 && i+1 < len(os.Args) {
		file = controlFile(dir, os.Args[i+1])
	}
	install()
	if kernelClock == 0 {
		panic("cannot shift the clock, because the kernel provides no vDSO")
	}
	load := func() {
		text, _ := os.ReadFile(file) // a missing file means no shift
		offset, _ := time.ParseDuration(string(text))
		atomic.StoreInt64(&offsetSeconds, int64(offset/time.Second))
	}
	load()
	go func() {
		for range time.Tick(10 * time.Millisecond) {
			load()
		}
	}()
}
