package poll

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

type recorder struct{ failure string }

func (*recorder) Helper()                             {}
func (r *recorder) Fatalf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestPollerFailsOnlyAfterItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, start := Poller{Interval: time.Second, Timeout: time.Minute}, time.Now()
		var met, unmet, failing recorder
		p.Until(&met, "a minute", func() bool { return time.Since(start) >= time.Minute })
		p.Until(&unmet, "nothing", func() bool { return false })
		p.Succeeds(&failing, func() error { return errors.New("refused") })
		got := [...]string{met.failure, unmet.failure, failing.failure}
		if want := [...]string{"", "timed out after 1m0s waiting for: nothing", "timed out after 1m0s: refused"}; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
