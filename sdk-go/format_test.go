package holdfast

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

// renderings returns v as fmt, slog and encoding/json present it.
func renderings(t *testing.T, v any) map[string]string {
	t.Helper()
	var text, structured strings.Builder
	slog.New(slog.NewTextHandler(&text, nil)).Info("", "v", v)
	slog.New(slog.NewJSONHandler(&structured, nil)).Info("", "v", v)
	return map[string]string{"%v": fmt.Sprint(v), "%+v": fmt.Sprintf("%+v", v), "slog text": text.String(),
		"slog JSON": structured.String(), "JSON": string(must[[]byte](t)(json.Marshal(v)))}
}

func TestValuesCanBeLogged(t *testing.T) {
	const secret = "hf_secret"
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		type key struct{}
		h := must[*Handle](t)(c.Lock("orders").Acquire(context.WithValue(t.Context(), key{}, secret)))
		_, held := c.Lock("orders").Acquire(t.Context(), WithWaitLimit(0))
		_, cancelled := c.Lock("orders").Acquire(cancelledContext())
		for v, want := range map[any]string{
			h: "orders (grant " + h.Ref().String(), c: "http://n1", held: "orders is held", cancelled: "context canceled",
			&LostError{Name: "orders", Reason: LostRevoked}: "revoked",
		} {
			for format, got := range renderings(t, v) {
				if !strings.Contains(got, want) || strings.Contains(got+fmt.Sprintf("%#v", v), secret) {
					t.Errorf("%T with %s: got %s, want %q and no secret", v, format, got, want)
				}
			}
		}
		var decoded *Error
		wantErr(t, json.Unmarshal([]byte(renderings(t, held)["JSON"]), &decoded), nil)
		wantErr(t, decoded, ErrHeld)
		if got := renderings(t, held)["slog JSON"]; !strings.Contains(got, `"reason":"HELD"`) {
			t.Errorf("%s lacks the reason", got)
		}
	}, WithAuthToken(secret), WithInsecureAuth())
}
