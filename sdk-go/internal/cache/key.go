package cache

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// Key identifies the acquires that can share a cached grant (HF-32.8).
type Key struct {
	name      string // of the first claim
	mode      v1.Mode
	exclusive bool
	rest      string // encodes the other claims and the metadata; empty in the common case, which allocates nothing
}

// KeyOf returns the key of an acquire, or false if its claims or options make it ineligible. claims must not be empty.
func KeyOf(claims []session.Claim, opts *session.Options) (Key, bool) {
	if opts.Priority != 0 || opts.Lease != 0 || opts.MaxHold != 0 || opts.MinHold != 0 || opts.LockDelay != 0 ||
		opts.Declaration != nil || opts.NotifyContention || len(opts.Parents)+len(opts.Enclosing) > 0 ||
		slices.ContainsFunc(claims, func(c session.Claim) bool { return c.Take != 0 }) {
		return Key{}, false
	}
	key := Key{name: claims[0].Name, mode: claims[0].Mode,
		exclusive: !slices.ContainsFunc(claims, func(c session.Claim) bool { return c.Mode != v1.Mode_MODE_EXCLUSIVE })}
	if len(claims) > 1 || opts.Metadata != "" {
		var rest strings.Builder
		for _, c := range claims[1:] {
			fmt.Fprintf(&rest, "%d,%d,%s", c.Mode, len(c.Name), c.Name)
		}
		rest.WriteByte(';')
		rest.WriteString(opts.Metadata)
		key.rest = rest.String()
	}
	return key, true
}
