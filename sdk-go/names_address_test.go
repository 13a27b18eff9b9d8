package holdfast

import (
	"fmt"
	"testing"
)

// HF-11.36
func TestNameWithAFormattedPointerIsRefused(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, _ *fakeCluster, c *Client) {
		type order struct{ id *string }
		id := "42"
		for _, text := range []string{fmt.Sprint(&id), fmt.Sprintf("%+v", &order{&id}), fmt.Sprint("0x1 ", &id)} {
			for _, name := range []string{"orders/" + text, "orders/" + EscapeSegment(text) + "/items"} {
				_, err := c.Lock(name).Acquire(t.Context())
				wantErr(t, err, ErrInvalidArgument)
				_, err = c.AcquireDetached(t.Context(), c.Lock(name))
				wantErr(t, err, ErrInvalidArgument)
			}
		}
		for _, id := range []string{"0x", "0xdeadbeef", "0xfedcba987654", "0x52908400098527886e0f7030069857d2e4169ee7"} {
			h := must[*Handle](t)(c.Lock("accounts/" + id).Acquire(t.Context()))
			if err := h.Release(t.Context()); err != nil {
				t.Error(err)
			}
		}
	})
}
