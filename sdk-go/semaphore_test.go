package holdfast

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// HF-11.41: the fake cluster ignores Claim.numbered, as servers before semantics version 4 do.
func TestNumberedGrantWithoutSlotsIsReleased(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		pool := NewPool(c, "phones", []string{"a", "b"})
		_, _, inSession := pool.Acquire(t.Context())
		_, detached := c.AcquireDetached(t.Context(), pool.Semaphore(), WithDetachedTTL(defaultTTL))
		for _, err := range []error{inSession, detached} {
			if err == nil || !strings.Contains(err.Error(), "does not support numbered permits") {
				t.Errorf("got %v, want an error that names the cause", err)
			}
		}
		synctest.Wait()
		if f.Held() != 0 {
			t.Errorf("%d grants remain, want 0", f.Held())
		}
	})
}

func TestSlotMustBeBelowRequestedPermits(t *testing.T) {
	granted := []session.Claim{{Name: "s", Numbered: true, Slots: []uint32{0, 2}}}
	for permits, want := range map[int]error{2: ErrPermitsMismatch, 3: nil, PolicyPermits: nil} {
		wantErr(t, checkSlots([]session.Claim{{Name: "s", Permits: permits, Numbered: true}}, granted), want)
	}
}
