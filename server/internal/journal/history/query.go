package history

import (
	"cmp"
	"context"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// Query selects the intervals of a lock that overlap a period (HF-20.2).
type Query struct {
	Namespace    string
	Name         string
	Subtree      bool
	Since, Until *time.Time // inclusive; nil leaves that side unbounded
	Stale        bool       // the node may be behind the leader
	Limit        int        // at least 1
	After        Cursor     // zero for the first page
}

// Matches reports whether a claim is on the lock, covers it or, with Subtree, is below it.
func (q *Query) Matches(c lockcmd.Claim) bool {
	return c.Name == q.Name || q.Subtree && lockname.InSubtree(c.Name, q.Name) ||
		c.Mode.Covers(lockcmd.S) && lockname.InSubtree(q.Name, c.Name)
}

// Live holds the grants and requests that exist at one log index.
type Live struct {
	Index     uint64
	records   []lockcmd.HoldRecord
	truncated bool
	arrivedAt uint64 // index at which the namespace moved to this cluster, or 0
}

// Live copies what the query needs from the lock table.
func (q *Query) Live(t locktable.Table) Live {
	records, truncated := view.HoldRecords(t, q.Namespace, q.Name, q.Subtree)
	return Live{t.Index(), records, truncated, t.AdmissionState().ArrivedAt(q.Namespace)}
}

// Interval is a hold or a wait. The fields are documented on holdfast.v1.HistoryInterval.
type Interval struct {
	lockcmd.HoldRecord
	Start, End                time.Time
	StartEstimated            bool
	Duration                  lockcmd.Millis
	Result, RevokedBy, Reason string

	cursor Cursor
	size   int
	marks  [2]mark // of the records that date it
}

// IsWait reports whether the interval is a wait, as opposed to a hold.
func (i *Interval) IsWait() bool { return i.Arrival != lockcmd.Index{} }

// Page is the result of a query. The fields are documented on holdfast.v1.GetHistoryResponse.
type Page struct {
	Intervals      []*Interval
	Next           Cursor // zero on the last page
	Gaps           []Gap
	OpenTruncated  bool
	Oldest, Newest time.Time
}

// key identifies a grant or request, and orders them by age.
type key struct {
	since lockcmd.Millis
	id    uint64 // the grant's ID, or the request's arrival with the top bit set
}

func keyOf(t *lockcmd.HoldRecord) key {
	if t.Arrival.Entry == 0 {
		return key{t.Since, uint64(t.Grant)}
	}
	return key{t.Since, 1<<63 | uint64(startOfEntry(t.Arrival.Entry)) | uint64(t.Arrival.Offset)}
}

func (k key) compare(other key) int {
	return cmp.Or(cmp.Compare(k.since, other.since), cmp.Compare(k.id, other.id))
}

// Cursor is a place in the order of intervals. It depends only on the log, so it is valid on every node,
// and an interval keeps its place when it ends.
type Cursor struct {
	key   key
	start position // orders the holds of a grant that was converted
}

func (c Cursor) compare(other Cursor) int {
	return cmp.Or(c.key.compare(other.key), cmp.Compare(c.start, other.start))
}

// Encode returns the binary form of c.
func (c Cursor) Encode() []byte {
	return appendFixed(nil, []uint64{uint64(c.key.since), c.key.id, uint64(c.start)})
}

// DecodeCursor is the inverse of Cursor.Encode.
func DecodeCursor(data []byte) (c Cursor, ok bool) {
	var v [3]uint64
	n, err := binary.Decode(data, binary.LittleEndian, v[:])
	return Cursor{key{int64(v[0]), v[1]}, position(v[2])}, err == nil && n == len(data)
}

// Search returns a page of intervals, starting with the latest grant or request. The log must have been
// given the entries up to live.Index. Corruption is reported as a gap and not as an error.
func (l *Log) Search(ctx context.Context, q *Query, live Live) (Page, error) {
	for {
		s := &search{
			logView: l.logView(), log: l, query: q, live: live, filterKeys: q.filterKeys(), reader: reader{codec: l.codec},
			since: toWall(q.Since, math.MinInt64), until: toWall(q.Until, math.MaxInt64), ends: map[key]*record{},
		}
		if err := s.run(ctx); err != nil {
			return Page{}, err
		}
		if !s.foundCorruption { // otherwise the gaps have changed
			return s.page(), nil
		}
	}
}

func toWall(t *time.Time, unset int64) int64 {
	if t == nil {
		return unset
	}
	return t.UnixMicro()
}

func (s *search) page() Page {
	newest := s.newest().Wall
	p := Page{
		Intervals: s.found, Next: s.floor, Gaps: append(s.gapsAffecting(s.since, s.until), s.clockGaps()...),
		OpenTruncated: s.live.truncated && len(s.gaps) > 0, Oldest: toTime(s.blocks[0].From.Wall), Newest: toTime(newest),
	}
	if s.live.arrivedAt != 0 {
		if arrival := s.latestWallAt(s.live.arrivedAt); s.since <= arrival {
			p.Gaps = slices.Insert(p.Gaps, 0, Gap{Cause: Moved, End: toTime(arrival)})
		}
	}
	if s.since > newest || s.query.Stale && s.until > newest {
		p.Gaps = append(p.Gaps, Gap{Cause: NotApplied, Start: p.Newest})
	}
	p.Gaps = p.Gaps[max(0, len(p.Gaps)-maxReportedGaps):]
	return p
}
