package authn

import (
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/wallclock"
)

// These checks store nothing, so a wrong clock has no lasting effect on a credential (HF-14.10).

// checkExpiry refuses a credential that has expired by either date. If they disagree, another node may know better.
func checkExpiry(expiry time.Time, now wallclock.Reading) error {
	switch {
	case !now.Earliest().Before(expiry):
		return expired(expiry)
	case !now.Latest().Before(expiry):
		return unavailable(fmt.Sprintf("the credential may have expired, because %v", now.Err()))
	}
	return nil
}

// checkIssued refuses a credential from the future. Either the clock is slow, and the credential may have
// expired, or its issuer's was fast, and it would last too long.
func checkIssued(issued time.Time, now wallclock.Reading) error {
	if issued.After(now.Latest().Add(notBeforeLeeway)) {
		return unavailable(fmt.Sprintf("the credential was issued at %s, but this node's clock reads %s; correct the clock, or replace the credential",
			issued.UTC().Format(time.RFC3339), now.Wall.UTC().Format(time.RFC3339)))
	}
	return nil
}

func (t StoredToken) checkLifetime(now wallclock.Reading) error {
	if t.Age >= t.Expiry.Sub(t.Created) {
		return expired(t.expiredAt(now))
	}
	if err := checkIssued(t.Created, now); err != nil {
		return err
	}
	if !now.Established { // A node that boots with a fast clock must accept tokens as soon as that is corrected.
		now.Unstepped = now.Earliest()
	}
	return checkExpiry(t.Expiry, now)
}

// expiredAt returns the date on which a token that is too old expired, which is before Expiry if a fast clock issued it.
func (t StoredToken) expiredAt(now wallclock.Reading) time.Time {
	if byAge := now.Latest().Add(t.Expiry.Sub(t.Created) - t.Age); byAge.Before(t.Expiry) {
		return byAge
	}
	return t.Expiry
}

// providerDate is the Date header of a provider's response.
type providerDate struct{ date, received time.Time }

// adjust makes the provider's clock, which dates its tokens, the lower bound of a reading.
func (s *keySource) adjust(now wallclock.Reading) wallclock.Reading {
	d := s.date.Load()
	if d == nil || time.Since(d.received) > wallclock.SettleTime {
		return now
	}
	now.Unstepped = now.Earliest()
	floor := d.date.Add(time.Since(d.received))
	if now.Wall.Before(floor) {
		now.Wall = floor
	}
	if now.Unstepped.Before(floor) {
		now.Unstepped = floor
	}
	return now
}
