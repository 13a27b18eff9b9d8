package redisproxy

import (
	"strconv"
	"strings"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
)

const (
	maxKeys = 64 // the claims of one grant
	// Quoting can quadruple the length of a value, which must fit in 4 KiB of metadata.
	maxValueBytes = 1000

	minLease = 100 * time.Millisecond
	// MaxTTL is the longest TTL of a lock, which is that of a session (HF-2.1).
	MaxTTL = 24 * time.Hour

	// A key that is taken, but not by a Redis client, appears to have this value and TTL.
	foreignValue = "holdfast: taken, but not by a Redis client"
	foreignTTL   = time.Second

	metadataPrefix = "Redis client "
	defaultMarker  = ", default TTL "
	valueMarker    = ", value "
)

// lockName returns the key itself if it is a valid lock name, so that SDK clients can use the same one.
func lockName(key string) string {
	if lockname.Validate(key) == nil {
		return key
	}
	return holdfast.EscapeSegment(key)
}

// encodeMetadata returns a text such as `Redis client 10.0.0.7:51234, value "4f1c"`. defaultTTL is 0 if the
// client has specified a TTL.
func encodeMetadata(address, value string, defaultTTL time.Duration) string {
	if defaultTTL != 0 {
		address += defaultMarker + defaultTTL.String()
	}
	return metadataPrefix + address + valueMarker + strconv.QuoteToASCII(value)
}

func decodeMetadata(metadata string) (value string, defaultTTL time.Duration, ok bool) {
	client, quoted, _ := strings.Cut(metadata, valueMarker)
	value, err := strconv.Unquote(quoted)
	_, duration, _ := strings.Cut(client, defaultMarker)
	defaultTTL, _ = time.ParseDuration(duration) // 0 if there is none
	return value, defaultTTL, err == nil && strings.HasPrefix(client, metadataPrefix)
}

// grant is a lock that a Redis client holds.
type grant struct {
	id, token int64
	session   uint64
	names     []string
	value     string
	ttl       time.Duration // what remains of it, or 0 if no client has specified one
	leaseEnd  int64         // in cluster time; 0 if the grant is only remembered
}

// entry is what the proxy has learned about a name.
type entry struct {
	taken bool
	// unread means that an acquire has shown the name to be taken, but not by whom.
	unread bool
	// cached means that the name has cached grants. Only an acquire can tell whether they are in use.
	cached bool
	grant  *grant // nil unless a Redis client holds the name
}

// entryOf interprets the result of GetLock.
func entryOf(resp *v1.GetLockResponse) entry {
	lock := resp.GetLock()
	e := entry{taken: lock.GetHoldersTotal() > 0 && len(lock.GetHolders()) == 0 || lock.GetTombstonesTotal() > 0}
	blockedBy := func(cached bool) { e.taken, e.cached = e.taken || !cached, e.cached || cached }
	for _, step := range lock.GetCoveredBy() {
		if kind := step.GetBlocker().GetKind(); kind == v1.BlockerKind_BLOCKER_KIND_HOLDER || kind == v1.BlockerKind_BLOCKER_KIND_TOMBSTONE {
			blockedBy(step.GetBlocker().GetCached())
		}
	}
	for _, holder := range lock.GetHolders() {
		blockedBy(holder.GetGrant().GetCached())
		value, defaultTTL, ok := decodeMetadata(holder.GetMetadata())
		g := holder.GetGrant()
		if !ok || holder.GetImplied() || g.GetDeadlines().GetLeaseMs() == 0 || g.GetExpiresIn().AsDuration() <= 0 {
			continue
		}
		e.grant = &grant{id: g.GetId(), token: g.GetToken(), session: holder.GetSessionId(), value: value, leaseEnd: g.GetDeadlines().GetLeaseMs()}
		// Metadata cannot change, so only the lease shows that a client has set a TTL since.
		grantedAt := resp.GetStamp().GetTimeMs() - holder.GetAge().AsDuration().Milliseconds()
		if lease := time.Duration(e.grant.leaseEnd-grantedAt) * time.Millisecond; (lease - defaultTTL).Abs() > time.Millisecond {
			e.grant.ttl = max(timeLeft(g, resp.GetStamp()), time.Millisecond)
		}
		for _, claim := range g.GetClaims() {
			e.grant.names = append(e.grant.names, claim.GetName())
		}
	}
	return e
}

// endOf returns the earliest deadline of a grant, in cluster time.
func endOf(g *v1.Grant) int64 {
	end := g.GetDeadlines().GetSessionMs()
	for _, deadline := range []int64{g.GetDeadlines().GetLeaseMs(), g.GetDeadlines().GetMaxHoldMs(), g.GetReleaseRequested().GetDeadlineMs()} {
		if deadline != 0 {
			end = min(end, deadline)
		}
	}
	return end
}

func timeLeft(g *v1.Grant, now *v1.Stamp) time.Duration {
	return time.Duration(endOf(g)-now.GetTimeMs()) * time.Millisecond
}

// outlasts reports whether the lease of a renewed grant ends later than after ttl.
func outlasts(resp *v1.RenewResponse, ttl time.Duration) bool {
	return resp.GetGrant().GetDeadlines().GetLeaseMs() > resp.GetStamp().GetTimeMs()+ttl.Milliseconds()
}

// lasts reports whether nothing but its lease can end a grant within ttl. In a replay, some of the lease has passed.
func lasts(g *v1.Grant, now *v1.Stamp, ttl time.Duration) bool {
	return endOf(g) == g.GetDeadlines().GetLeaseMs() || timeLeft(g, now) >= ttl
}
