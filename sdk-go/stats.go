package holdfast

import (
	"context"
	"math"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// Stats returns recent statistics of the locks at and below prefix (HF-19). An empty prefix selects the
// whole namespace. It accepts [StatsWindow], [StatsLimit], [StatsSeries] and [Stale].
//
// It returns [ErrPermissionDenied] if the caller may read no name under prefix, and [ErrInvalidArgument]
// if an option is out of range or the node keeps no statistics.
func (c *Client) Stats(ctx context.Context, prefix string, opts ...ReadOption) (*Stats, error) {
	cfg := readConfigOf(opts)
	req := &v1.GetStatsRequest{Prefix: prefix, Namespace: c.cfg.namespace, Stale: cfg.stale,
		Window: durationpb.New(cfg.window), Limit: uint32(min(uint(cfg.limit), math.MaxUint32)), IncludeSeries: cfg.series}
	resp, err := callSessionless(ctx, c, readCall, "stats "+prefix,
		func(ctx context.Context, svc *transport.Services) (*v1.GetStatsResponse, error) {
			return svc.Stats().GetStats(ctx, req)
		})
	if err != nil {
		return nil, err
	}
	stats := statsFromProto(resp)
	return &stats, nil
}

// StatsWindow sets how far [Client.Stats] looks back, from 10 seconds to 1 hour (default: 5 minutes).
func StatsWindow(d time.Duration) ReadOption { return func(c *readConfig) { c.window = d } }

// StatsLimit sets the maximum length of each top list of [Client.Stats], from 1 to 100 (default: 10).
func StatsLimit(n int) ReadOption { return func(c *readConfig) { c.limit = n } }

// StatsSeries makes [Client.Stats] include a time series.
func StatsSeries() ReadOption { return func(c *readConfig) { c.series = true } }

// StatsAccuracy says how much of a name's activity the node has kept (HF-19.4).
type StatsAccuracy string

// Accuracies.
const (
	StatsExact      StatsAccuracy = "EXACT"       // counts, totals and maxima are exact, even if they are zero
	StatsLowerBound StatsAccuracy = "LOWER_BOUND" // the name was tracked for only part of the period
	StatsUntracked  StatsAccuracy = "UNTRACKED"   // the name was not tracked, so the figures are unknown
)

// Stats describes how the locks under a prefix were used during a recent period (HF-19).
type Stats struct {
	NodeID              string          // the node that answered
	StartTime           time.Time       // the start of the period, which is rounded down (HF-19.2)
	EndTime             time.Time       // the end of the period
	Truncated           bool            // whether the node lacks the start of the window, as after a restart
	Restricted          bool            // whether names that the caller may not read were left out
	Total               LockStats       // all selected locks together
	Children            []LockStats     // the names one level below the prefix that had the most requests
	ChildrenExact       bool            // whether the list of children is certain to be right
	MostContended       []LockStats     // the locks with the most waiting time, including current waits
	MostContendedExact  bool            // whether the list of contended locks is certain to be right
	LongestHolders      []HolderStats   // the longest of the current grants and of each lock's past grants
	LongestHoldersExact bool            // whether the list of holders is certain to be right
	WorstBlockers       []HolderStats   // the sessions that made others wait longest; always an estimate
	Series              []StatsInterval // the period in consecutive intervals; empty unless requested
}

// LockStats describes a name together with its descendants.
type LockStats struct {
	Name     string        // the lock name or prefix; empty for the whole namespace
	Holders  uint64        // the number of grants held now
	Waiters  uint64        // the number of requests waiting now
	Activity LockActivity  // what happened during the period
	Waited   time.Duration // for one of the most contended locks, its total waiting time including current waits
}

// LockActivity counts the events of a period (HF-19.1). Check the accuracy before relying on a zero.
type LockActivity struct {
	Accuracy       StatsAccuracy // the accuracy of the other fields
	Requests       uint64        // acquires and conversions, except for retries and errors
	Acquisitions   uint64        // acquires that were granted, including re-entries
	Contended      uint64        // requests that were queued or refused
	Refused        uint64        // requests that found the lock held and did not wait
	Timeouts       uint64        // waits that reached their wait limit
	Cancellations  uint64        // waits that were cancelled or revoked, or whose session ended
	Expirations    uint64        // grants whose session, lease or maximum hold time expired
	Revocations    uint64        // grants that an operator revoked
	Deadlocks      uint64        // deadlocks that were resolved
	MaxQueueLength uint64        // the length of the longest queue that a request joined
	WaitTime       DurationStats // the waits that ended, with any outcome
	HoldTime       DurationStats // the grants that ended, for any reason
}

// DurationStats summarizes wait or hold times. Percentiles have a relative error of at most 2%.
type DurationStats struct {
	Count uint64        // the number of durations; if it is zero, so are the other fields
	Total time.Duration // the sum
	P50   time.Duration // the median
	P90   time.Duration // the 90th percentile
	P99   time.Duration // the 99th percentile
	Max   time.Duration // the longest duration
}

// HolderStats describes one of the longest holders or worst blockers (HF-19.5).
type HolderStats struct {
	Name            string        // the lock name
	Principal       string        // the session's principal; empty if authentication is disabled
	SessionID       uint64        // the holder's session
	SessionMetadata string        // the first 256 bytes of the session's metadata
	Owner           string        // the owner key within the session
	GrantID         int64         // the ID of the grant
	Metadata        string        // the first 256 bytes of the grant's metadata
	Holding         bool          // whether the grant is still held
	Held            time.Duration // how long the grant was held, which may exceed the window
	BlockedRequests uint64        // for a blocker, how many times a request waited for it
	BlockedTime     time.Duration // for a blocker, the total time for which requests waited for it
}

// StatsInterval describes one point of a time series.
type StatsInterval struct {
	StartTime time.Time    // the start of the interval
	EndTime   time.Time    // the end of the interval
	Activity  LockActivity // what happened during the interval
}

func statsFromProto(m *v1.GetStatsResponse) Stats {
	return Stats{
		NodeID:              m.GetNodeId(),
		StartTime:           m.GetStartTime().AsTime(),
		EndTime:             m.GetEndTime().AsTime(),
		Truncated:           m.GetTruncated(),
		Restricted:          m.GetRestricted(),
		Total:               lockStatsFromProto(m.GetTotal()),
		Children:            mapSlice(m.GetChildren(), lockStatsFromProto),
		ChildrenExact:       m.GetChildrenExact(),
		MostContended:       mapSlice(m.GetMostContended(), lockStatsFromProto),
		MostContendedExact:  m.GetMostContendedExact(),
		LongestHolders:      mapSlice(m.GetLongestHolders(), holderStatsFromProto),
		LongestHoldersExact: m.GetLongestHoldersExact(),
		WorstBlockers:       mapSlice(m.GetWorstBlockers(), holderStatsFromProto),
		Series:              mapSlice(m.GetSeries(), statsIntervalFromProto),
	}
}

func lockStatsFromProto(m *v1.LockStats) LockStats {
	return LockStats{
		Name:     m.GetName(),
		Holders:  m.GetHolders(),
		Waiters:  m.GetWaiters(),
		Activity: lockActivityFromProto(m.GetActivity()),
		Waited:   m.GetWaited().AsDuration(),
	}
}

func lockActivityFromProto(m *v1.LockActivity) LockActivity {
	return LockActivity{
		Accuracy:       statsAccuracyFromProto(m.GetAccuracy()),
		Requests:       m.GetRequests(),
		Acquisitions:   m.GetAcquisitions(),
		Contended:      m.GetContended(),
		Refused:        m.GetRefused(),
		Timeouts:       m.GetTimeouts(),
		Cancellations:  m.GetCancellations(),
		Expirations:    m.GetExpirations(),
		Revocations:    m.GetRevocations(),
		Deadlocks:      m.GetDeadlocks(),
		MaxQueueLength: m.GetMaxQueueLength(),
		WaitTime:       durationStatsFromProto(m.GetWaitTime()),
		HoldTime:       durationStatsFromProto(m.GetHoldTime()),
	}
}

func durationStatsFromProto(m *v1.DurationStats) DurationStats {
	return DurationStats{
		Count: m.GetCount(),
		Total: m.GetTotal().AsDuration(),
		P50:   m.GetP50().AsDuration(),
		P90:   m.GetP90().AsDuration(),
		P99:   m.GetP99().AsDuration(),
		Max:   m.GetMax().AsDuration(),
	}
}

func holderStatsFromProto(m *v1.HolderStats) HolderStats {
	return HolderStats{
		Name:            m.GetName(),
		Principal:       m.GetPrincipal(),
		SessionID:       m.GetSessionId(),
		SessionMetadata: m.GetSessionMetadata(),
		Owner:           m.GetOwner(),
		GrantID:         m.GetGrantId(),
		Metadata:        m.GetMetadata(),
		Holding:         m.GetHolding(),
		Held:            m.GetHeld().AsDuration(),
		BlockedRequests: m.GetBlockedRequests(),
		BlockedTime:     m.GetBlockedTime().AsDuration(),
	}
}

func statsIntervalFromProto(m *v1.StatsInterval) StatsInterval {
	return StatsInterval{
		StartTime: m.GetStartTime().AsTime(),
		EndTime:   m.GetEndTime().AsTime(),
		Activity:  lockActivityFromProto(m.GetActivity()),
	}
}

func statsAccuracyFromProto(a v1.StatsAccuracy) StatsAccuracy {
	switch a {
	case v1.StatsAccuracy_STATS_ACCURACY_EXACT:
		return StatsExact
	case v1.StatsAccuracy_STATS_ACCURACY_LOWER_BOUND:
		return StatsLowerBound
	default:
		return StatsUntracked
	}
}
