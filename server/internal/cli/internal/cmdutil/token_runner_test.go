package cmdutil

import (
	"encoding/base64"
	"testing"
	"time"
)

func TestJWTExpiry(t *testing.T) {
	jwt := func(payload string) string {
		return "e30." + base64.RawURLEncoding.EncodeToString([]byte(payload)) + ".c2ln\n"
	}
	for token, want := range map[string]time.Time{jwt(`{"exp":1800000000}`): time.Unix(1800000000, 0), jwt(`{}`): {}, "a.b.c": {}, "opaque": {}} {
		if got := jwtExpiry(token); !got.Equal(want) {
			t.Errorf("jwtExpiry(%q) = %v, want %v", token, got, want)
		}
	}
}
