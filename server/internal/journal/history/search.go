package history

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// A search reads blocks from newest to oldest, and pairs each end record with the start record that it
// finds later. The grants and requests in the lock table stand in for the ends that are yet to come.
//
// For example, consider a query for time T on a shared lock:
//
//	deleted |  block 1  |  block 2  |  gap  |  block 3  |  lock table
//	             A----------------T---------------A
//	   ...------------------------T---------------------------B
//	                  C-----------T----...
//
// B is in the table. Block 3 is after T, but its header shows that it ends a grant from before T, which is
// A. Block 1 has the start of A, and a start of C without an end, so C ended in the gap in an unknown way.
// The start of B is never found, and is estimated from the age of its grant.

// Limits of one search. Reaching one of them ends the page early.
const (
	maxPageBytes    = 1 << 20
	maxEndsBytes    = 4 << 20
	maxSearchBlocks = 128 // decoded blocks, other than those read only for the ends of long intervals
)

type search struct {
	logView
	log          *Log
	query        *Query
	live         Live
	since, until int64
	filterKeys   []uint64
	misdated     []misdated // empty if the period is unbounded

	// The page has the intervals from floor up to but excluding ceiling. floor only rises, and becomes the
	// ceiling of the next page.
	floor, ceiling Cursor
	// All matching records after exhaustiveFrom are read, so a start without an end really has none.
	exhaustiveFrom position
	ends           map[key]*record // those whose start has not been found; nil if before the period
	found          []*Interval

	reader          reader
	decoded         int
	data            []byte
	matches         []record
	foundCorruption bool
}

func (s *search) run(ctx context.Context) error {
	defer s.reader.close()
	if s.query.Since != nil || s.query.Until != nil {
		s.misdated = s.misdatedRuns()
	}
	s.setCeiling()
	s.setExhaustiveFrom()
	for _, t := range s.live.records {
		if r := (&record{HoldRecord: t, namespace: s.query.Namespace, at: mark{Pos: endOfEntry(s.live.Index)}}); s.wants(r) {
			s.ends[keyOf(&r.HoldRecord)] = r
		}
	}
	for _, b := range slices.Backward(s.blocks) {
		if b.To.Cluster < s.floor.key.since {
			break
		}
		latest := s.latestWanted(b)
		if b.MinSince > latest {
			continue
		}
		if s.decoded >= maxSearchBlocks && b.To.Cluster+1 < s.ceiling.key.since {
			s.floor = Cursor{key: key{since: b.To.Cluster + 1}}
			break
		}
		if err := errors.Join(ctx.Err(), s.scan(b, latest)); err != nil {
			return err
		}
	}
	for _, end := range s.ends {
		if end != nil {
			s.addEstimated(end)
		}
	}
	s.trimFound()
	return nil
}

// setCeiling excludes the previous pages, and most of the grants and requests that follow the period.
func (s *search) setCeiling() {
	var latest lockcmd.Millis
	for _, b := range s.blocks {
		if b.MinWall <= s.until {
			latest = b.To.Cluster
		}
	}
	for _, g := range s.gaps {
		if g.from.Wall <= s.until {
			latest = max(latest, g.to.Cluster)
		}
	}
	s.ceiling = Cursor{key{latest, math.MaxUint64}, 0}
	if after := s.query.After; after != (Cursor{}) && after.compare(s.ceiling) < 0 {
		s.ceiling = after
	}
}

// setExhaustiveFrom normally chooses the start of the period, because an interval that began earlier is
// found by its end or in the table. If those can be missing, the search also needs the earlier starts.
func (s *search) setExhaustiveFrom() {
	if s.live.truncated {
		return
	}
	s.exhaustiveFrom = endOfEntry(s.live.Index)
	if i := slices.IndexFunc(s.blocks, func(b *block) bool { return b.MaxWall >= s.since }); i >= 0 {
		s.exhaustiveFrom = min(s.exhaustiveFrom, s.blocks[i].From.Pos)
	}
	var previous gap
	for _, g := range s.gaps {
		if g.to.Wall >= s.since {
			s.exhaustiveFrom = min(s.exhaustiveFrom, previous.to.Pos)
			break
		}
		previous = g
	}
}

// latestWanted returns the cluster time of the latest grant or request to look for in b, or -1.
func (s *search) latestWanted(b *block) lockcmd.Millis {
	if b.To.Pos > s.exhaustiveFrom {
		return s.ceiling.key.since
	}
	latest := lockcmd.Millis(-1)
	for k, end := range s.ends {
		if end != nil && k.since <= b.To.Cluster {
			latest = max(latest, k.since)
		}
	}
	return latest
}

func (s *search) wants(r *record) bool {
	k := keyOf(&r.HoldRecord)
	return k.compare(s.floor.key) >= 0 && k.compare(s.ceiling.key) <= 0 &&
		r.namespace == s.query.Namespace && slices.ContainsFunc(r.Claims, s.query.Matches)
}

func (s *search) scan(b *block, latest lockcmd.Millis) error {
	s.matches = s.matches[:0]
	data, err := s.readRecords(b, latest)
	if err == nil && len(data) > 0 {
		err = decodeRecords(data, func(r *record) {
			if s.wants(r) {
				s.matches = append(s.matches, *r)
			}
		})
	}
	if errors.Is(err, errCorrupt) && b.segment != nil {
		s.log.markCorrupt(b)
		s.foundCorruption = true
		return nil
	}
	if err != nil || len(s.matches) == 0 {
		return err
	}
	for i := len(s.matches) - 1; i >= 0; i-- {
		s.visit(&s.matches[i])
	}
	s.trimEnds()
	s.trimFound()
	return nil
}

// readRecords returns the encoded records of b, or nil if its filter rules out a match.
func (s *search) readRecords(b *block, latest lockcmd.Millis) ([]byte, error) {
	if b.segment == nil {
		return b.records, nil
	}
	names, err := s.reader.read(b, partFilter)
	if err != nil || !filter(names).hasAny(s.filterKeys, b.isOld(latest)) {
		return nil, err
	}
	compressed, err := s.reader.read(b, partRecords)
	if err != nil {
		return nil, err
	}
	if b.From.Cluster <= s.ceiling.key.since {
		s.decoded++
	}
	s.data, err = decompress(s.data, compressed)
	return s.data, err
}

func (s *search) visit(r *record) {
	k := keyOf(&r.HoldRecord)
	end, ended := s.ends[k]
	delete(s.ends, k)
	switch {
	case end == nil:
	case end.at.Pos < r.at.Pos: // the history is ahead of the table
		ended = false
	case r.result == "" && r.Token == end.Token && r.Metadata == end.Metadata && slices.EqualFunc(r.Claims, end.Claims, isSameClaim):
		s.add(end, r.at, false)
	default:
		s.addConverted(end)
		ended = false
	}
	switch _, latest := s.bounds(r.at); {
	case r.at.Pos <= s.exhaustiveFrom:
	case r.result != "" && latest < s.since:
		s.ends[k] = nil
	case r.result != "":
		s.ends[k] = r.clone()
	case !ended:
		s.add(r.clone(), r.at, false)
	}
}

// isSameClaim ignores what can change within an interval: the size of a semaphore, and the slots of a waiter.
func isSameClaim(a, b lockcmd.Claim) bool {
	return a.Name == b.Name && a.Mode == b.Mode && a.Take == b.Take
}

// addEstimated adds an interval of a grant or request that has no earlier record.
func (s *search) addEstimated(end *record) {
	if i := slices.IndexFunc(s.gaps, func(g gap) bool { return g.to.Cluster >= end.Since }); i >= 0 {
		g := s.gaps[i]
		s.add(end, mark{g.to.Pos, max(g.from.Wall, g.to.wallAt(end.Since)), max(g.from.Cluster, end.Since)}, true)
	}
}

// addConverted adds a hold that began with a conversion in a gap. It is certain only from the last gap on.
func (s *search) addConverted(end *record) {
	for _, g := range slices.Backward(s.gaps) {
		if g.from.Pos < end.at.Pos {
			s.add(end, g.to, true)
			return
		}
	}
}

// add adds an interval if it belongs on the page. last is the latest that is known of it: its end, its
// state in the table, or its start.
func (s *search) add(last *record, start mark, estimated bool) {
	earliestStart, _ := s.bounds(start)
	_, latestEnd := s.bounds(last.at)
	end, result := last.at, last.result
	if result == "" {
		end, latestEnd = s.newest(), math.MaxInt64
		if i := slices.IndexFunc(s.gaps, func(g gap) bool { return g.to.Pos > last.at.Pos }); i >= 0 {
			end, latestEnd, result = s.gaps[i].from, s.gaps[i].to.Wall, activity.Unknown
		}
	}
	cursor := Cursor{keyOf(&last.HoldRecord), start.Pos}
	if earliestStart > s.until || latestEnd < s.since || cursor.compare(s.ceiling) >= 0 {
		return
	}
	interval := &Interval{
		HoldRecord: last.HoldRecord, Start: toTime(start.Wall), StartEstimated: estimated, Duration: max(0, end.Cluster-start.Cluster),
		Result: result, RevokedBy: last.revokedBy, Reason: last.reason, cursor: cursor, size: last.size(), marks: [2]mark{start, last.at},
	}
	if result != "" {
		interval.End = toTime(max(start.Wall, end.Wall))
	}
	s.found = append(s.found, interval)
}

// trimEnds leaves the older half of the unpaired ends to the next page if they take too much memory.
func (s *search) trimEnds() {
	size := 0
	for k, end := range s.ends {
		if k.compare(s.floor.key) < 0 {
			delete(s.ends, k)
			continue
		}
		size += 64
		if end != nil {
			size += end.size()
		}
	}
	if size > maxEndsBytes {
		s.floor = Cursor{key: slices.SortedFunc(maps.Keys(s.ends), key.compare)[len(s.ends)/2]}
		s.trimEnds()
	}
}

// trimFound sorts the intervals, and leaves those that do not fit to the next page.
func (s *search) trimFound() {
	s.found = slices.DeleteFunc(s.found, func(i *Interval) bool { return i.cursor.compare(s.floor) < 0 })
	slices.SortFunc(s.found, func(a, b *Interval) int { return b.cursor.compare(a.cursor) })
	size := 0
	for i, interval := range s.found {
		size += interval.size
		if i == s.query.Limit || i > 0 && size > maxPageBytes {
			s.found, s.floor = slices.Delete(s.found, i, len(s.found)), s.found[i-1].cursor
			return
		}
	}
}
