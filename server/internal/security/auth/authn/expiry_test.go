package authn

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/wallclock"
)

const longStep = 400 * 24 * time.Hour

// wrongClock returns a clock that starts with an offset, and the function that changes it.
func wrongClock(initial time.Duration) (*wallclock.Clock, func(time.Duration)) {
	var offset atomic.Int64
	offset.Store(int64(initial))
	return wallclock.New(func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }), func(d time.Duration) { offset.Store(int64(d)) }
}

// HF-14.10
func TestAPITokenUnderWrongClock(t *testing.T) {
	const ttl = 24 * time.Hour
	for _, c := range []struct {
		name                string
		atBoot, uptime, now time.Duration // the first and last are the errors of the clock
		created, age        time.Duration
		want                error
	}{
		{name: "fast", now: longStep, want: ErrUnavailable},
		{name: "slow", now: -longStep},
		{name: "corrected after a fast boot", atBoot: longStep},
		{name: "corrected after a slow boot", atBoot: -longStep},
		{name: "expired by age", atBoot: -ttl, now: -ttl, created: -ttl, age: ttl, want: errExpired},
		{name: "expired before the node saw it", uptime: wallclock.SettleTime, now: -ttl, created: -ttl, want: ErrUnavailable},
		{name: "expired during downtime", atBoot: -longStep, now: -longStep, created: -ttl, want: ErrUnavailable},
		{name: "issued by a fast clock", created: longStep, want: ErrUnavailable},
		{name: "issued by a clock that was fast long ago", age: longStep, want: errExpired},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				clock, set := wrongClock(c.atBoot)
				time.Sleep(c.uptime)
				clock.Read()
				set(c.now)
				store, token, created := newLaggingStore(), GenerateToken(), time.Now().Add(c.created)
				store.committed[token.ID] = StoredToken{Name: "app", Hash: token.Hash, Created: created, Expiry: created.Add(ttl), Age: c.age}
				a := start(t, Config{Tokens: store, Clock: clock})
				if c.want == nil {
					accepts(t, a, bearer(token.Secret), "token:app")
				} else {
					rejects(t, a, bearer(token.Secret), c.want)
				}
			})
		})
	}
}

// HF-14.10
func TestSlowClockDoesNotReviveJWT(t *testing.T) {
	key := newSigningKey("k")
	old := bearer(key.sign(claims{"exp": time.Now().Add(-time.Minute).Unix()}))

	clock, set := wrongClock(0)
	a := start(t, Config{Providers: []ProviderConfig{fileProvider(t, key)}, Clock: clock})
	set(-time.Hour)
	rejects(t, a, old, ErrUnavailable)

	clock, _ = wrongClock(-time.Hour) // since the start
	a = start(t, Config{Providers: []ProviderConfig{fileProvider(t, key)}, Clock: clock})
	rejects(t, a, bearer(key.sign(claims{"iat": time.Now().Unix()})), ErrUnavailable)

	provider := startAPIServer(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, jwks(key)) })
	a = start(t, Config{Providers: []ProviderConfig{provider}, Clock: clock})
	rejects(t, a, bearer(key.sign(claims{"iss": provider.Issuer, "exp": time.Now().Add(-time.Minute).Unix()})), errExpired)
	if _, err := a.Authenticate(bearer(key.sign(claims{"iss": provider.Issuer, "iat": time.Now().Unix()}))); err != nil {
		t.Errorf("got %v for a current token, want no error", err)
	}
}
