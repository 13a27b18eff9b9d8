// Package recovery starts a new incarnation of a cluster from a copy of its state (HF-23). Restoring a
// backup, recovering from a lost majority and promoting a standby differ only in their Source.
//
// Run chooses an epoch, applies lockcmd.Recover, and atomically writes a data directory whose only voter
// is a new node. That node starts with its usual flags, and other nodes join it with empty directories.
package recovery

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// The default and the limit of the grace period (HF-23.3).
const (
	DefaultGrace = 30 * time.Second
	MaxGrace     = 24 * time.Hour
)

// A tombstone takes more memory than the grant that it replaces; see BenchmarkMillionLocks.
const (
	tombstoneBytes = 900
	minReportedMiB = 100
)

// Source is the state from which a cluster is recovered.
type Source struct {
	// Table is required. Run modifies it, so it must not belong to a running node.
	Table locktable.Table
	// Time is the wall-clock time at which the state was current, or zero if it is unknown.
	Time time.Time
	// Description says where the state came from, for the audit log.
	Description string
	// Voters is the number of voters that the cluster had, or 0 if it is unknown.
	Voters int
	// Discarded is set if the source has later entries, which Table does not include.
	Discarded *Discarded
}

// ReadDir reads the snapshot and the log of a stopped node without modifying its directory. key is required
// if the directory is encrypted. If before is not 0, the entries from that index on are discarded (HF-23.8).
func ReadDir(ctx context.Context, dir string, key encryption.KeySource, before uint64) (Source, *raftnode.StoredState, error) {
	state, err := raftnode.ReadState(ctx, dir, key, before)
	if err == nil && before != 0 {
		err = checkBeforeIndex(state, before)
	}
	if err != nil {
		return Source{}, nil, err
	}
	var voters int
	for _, member := range state.Members {
		voters += strings.Count(member, " voter ")
	}
	return Source{
		Table: state.Table, Voters: voters, Time: state.Appended, Description: "data directory of node " + state.NodeID,
		Discarded: describeDiscarded(state.Table, state.Discarded),
	}, state, nil
}

// Options configures Run.
type Options struct {
	// Dir is the data directory to write. It must be empty or missing unless Replace is set.
	Dir string
	// Replace allows Dir to belong to a stopped node. Its files are moved to Report.MovedTo.
	Replace bool
	// Name is the prefix of the new node's ID (default: "n").
	Name string
	// Key encrypts the new directory, if it is enabled.
	Key encryption.KeySource
	// Grace is the period without grants, from 0 to MaxGrace. Zero means none; see DefaultGrace.
	Grace time.Duration
	// Epoch is the operator's --epoch: the lowest epoch to use. It also overrides an implausible clock.
	Epoch uint32
	// AllowFutureEpoch accepts an Epoch that is ahead of the clock.
	AllowFutureEpoch bool
	// KnownEpoch is the highest epoch that the caller found outside the source, such as in an archive.
	KnownEpoch uint32
	// Reserve, if set, records the chosen epoch before the directory is written. If it returns
	// ErrEpochTaken, Run tries the next epoch.
	Reserve func(ctx context.Context, epoch uint32) error
	// Principal is who requested the recovery, if known, for the audit log.
	Principal string
	// ReplaceCluster is the operator's --replace-cluster: the source's cluster ID, if the new node may displace
	// a quorum. Otherwise the node is provisional, unless it comes from a promotion (HF-23.9).
	ReplaceCluster string
	// Promotion makes the other standbys of the source join the new incarnation (HF-25.6).
	Promotion bool
	// DryRun only computes the report. It writes nothing, and does not call Reserve.
	DryRun bool
}

// ErrEpochTaken is returned by Options.Reserve if another recovery has reserved the epoch.
var ErrEpochTaken = errors.New("another recovery has reserved the epoch")

// Report describes a recovery.
type Report struct {
	// Incarnation holds the cluster ID and the new epoch.
	datadir.Incarnation
	// PreviousEpoch and Index identify the state of the source.
	PreviousEpoch uint32
	Index         uint64
	// NodeID is the ID of the new node. It is empty after a dry run.
	NodeID string
	// MovedTo is the directory with the replaced node's files, if there was one.
	MovedTo string
	// FirstToken is the lowest fencing token that the new incarnation can issue.
	FirstToken int64
	// Sessions, Grants and Waiters count what the recovery ended.
	Sessions, Grants, Waiters int
	// Grace is the period without grants. It exceeds Options.Grace if the source had more of one left.
	Grace time.Duration
	// Blocked counts the former grants and waits whose names stay blocked after the grace period.
	// BlockedFor is the time from the start of the new cluster until the last one is free.
	Blocked    int
	BlockedFor time.Duration
	// Warnings are sentences to show to the operator.
	Warnings []string
}

// Error is a failure that the operator can correct.
type Error struct{ Problem, Advice string }

func (e *Error) Error() string { return e.Problem }

// Hint returns advice for the operator.
func (e *Error) Hint() string { return e.Advice }

// CheckTarget returns an error unless dir is empty or missing. Run checks this too; call it to fail
// before a long download.
func CheckTarget(dir string) error { return datadir.CheckEmpty(dir) }

// Run recovers a cluster from src into opts.Dir. After an error or a crash, the directory has either its
// old contents or the complete new node (HF-23.5). Run takes up to a second longer than its work, so that
// the next recovery reads a later epoch from the clock.
func Run(ctx context.Context, src Source, opts Options) (*Report, error) {
	if err := validate(src, opts); err != nil {
		return nil, err
	}
	epoch, warnings, err := chooseEpoch(time.Now(), src, opts)
	if err == nil && !opts.DryRun {
		epoch, err = reserve(ctx, epoch, opts.Reserve)
	}
	if err != nil {
		return nil, err
	}
	report, err := apply(src, epoch, opts.Grace)
	if err != nil {
		return nil, err
	}
	report.Warnings = append(warnings, report.Warnings...)
	if opts.DryRun {
		return report, nil
	}
	if opts.Promotion {
		report.Incarnation = report.AsPromotionOf(report.PreviousEpoch)
	}
	target := datadir.Options{Name: opts.Name, Key: opts.Key}
	report.MovedTo, err = datadir.Install(ctx, opts.Dir, target, opts.Replace, func(dir *datadir.Dir) error {
		report.NodeID = dir.NodeID()
		if err := raftnode.WriteState(dir, report.Incarnation, src.Table, auditRecord(src, opts, report)); err != nil {
			return err
		}
		if src.Voters > 1 {
			if err := dir.MarkReplicated(); err != nil {
				return err
			}
		}
		if opts.ReplaceCluster == "" && !opts.Promotion {
			if err := dir.MarkProvisional(); err != nil {
				return err
			}
		}
		return waitUntilPast(ctx, epoch)
	})
	if err != nil {
		return nil, err
	}
	return report, nil
}

// Rejoin atomically replaces a stopped node with an empty one that will join the given incarnation through
// peers and its --join addresses. It returns the directory with the old node's files.
func Rejoin(ctx context.Context, dir string, opts datadir.Options, in datadir.Incarnation, peers ...string) (movedTo string, err error) {
	return datadir.Install(ctx, dir, opts, true, func(d *datadir.Dir) error {
		return errors.Join(d.JoinIncarnation(in), fsutil.WriteFileAtomic(d.Path(), datadir.PromotionPeersFile, []byte(strings.Join(peers, "\n"))))
	})
}

func validate(src Source, opts Options) error {
	switch {
	case opts.Grace < 0 || opts.Grace > MaxGrace:
		return &Error{fmt.Sprintf("--grace is %v, but must be from 0s to %v", opts.Grace, MaxGrace), "use the longest session TTL plus lock delay"}
	case src.Table.ClusterID() == "":
		return &Error{cmp.Or(src.Description, "the source") + " has no cluster state", "use another node's data directory or a backup"}
	case opts.ReplaceCluster != "" && opts.ReplaceCluster != src.Table.ClusterID():
		return &Error{
			fmt.Sprintf("--replace-cluster is %q, but the source is of cluster %s", opts.ReplaceCluster, src.Table.ClusterID()),
			"check that this is the source that you meant",
		}
	case !opts.Replace:
		return CheckTarget(opts.Dir)
	}
	return nil
}

// apply executes the recovery command and all of its deferred work, without advancing cluster time.
func apply(src Source, epoch uint32, grace time.Duration) (*Report, error) {
	table := src.Table
	before, longestTTL := table.Status(), duration(table.LongestTTL())
	var random [12]byte
	_, _ = rand.Read(random[:]) // never fails
	key, recoveryID := binary.BigEndian.Uint64(random[:])|1, binary.BigEndian.Uint32(random[8:])
	offset := TokenOffset(recoveryID)
	index := before.Index + 1
	if src.Discarded != nil { // so that repeating the recovery cannot discard entries of the new epoch
		index = src.Discarded.Last + 1
	}
	if migration, ok := raftnode.MigrationEntry(table); ok {
		if _, err := raftnode.ApplyEntry(table, index, migration, true); err != nil {
			return nil, err
		}
	}
	entry := logcodec.Entry{
		Stamp: before.Time, Version: table.SemanticsVersion(),
		Commands: []lockcmd.Command{&lockcmd.Recover{
			Epoch: epoch, SessionKey: key, TokenOffset: offset, Grace: (grace + time.Millisecond - 1).Milliseconds(),
		}},
	}
	effects, err := raftnode.ApplyEntry(table, index, entry, true)
	if err == nil && effects.Results[0].Outcome != lockcmd.Done {
		return nil, fmt.Errorf("epoch %d is not from %d to %d", epoch, table.MinNextEpoch(), uint32(lockcmd.MaxEpoch))
	}
	entry.Commands = nil
	for err == nil && effects.Backlog {
		effects, err = raftnode.ApplyEntry(table, index, entry, true)
	}
	if failed, ok := errors.AsType[*raftnode.EntryError](err); ok {
		return nil, &Error{
			fmt.Sprintf("the sessions in the state at index %d cannot be ended: %v", before.Index, failed.Panic),
			"recover an earlier state, with --before-index for a node or --to-index for a backup; the data is unchanged",
		}
	}
	blocked, blockedFor := table.BlockedAfterGrace()
	report := &Report{
		Incarnation: datadir.NewIncarnation(before.ClusterID, epoch, recoveryID), PreviousEpoch: before.Epoch, Index: before.Index,
		FirstToken: int64(table.FirstTokenOf(epoch)) + int64(offset), Sessions: before.Sessions, Grants: before.Grants, Waiters: before.Waiting,
		Grace: duration(table.GraceRemaining()), Blocked: blocked, BlockedFor: duration(blockedFor),
	}
	if report.Grace-grace >= time.Millisecond {
		report.Warnings = append(report.Warnings, fmt.Sprintf("--grace is %v, but %v remain of an earlier grace period, "+
			"which cannot be shortened here. Once the node runs, `holdfast cluster end-grace` ends it.", grace, report.Grace))
	}
	if longestTTL > report.Grace {
		report.Warnings = append(report.Warnings, fmt.Sprintf("Sessions have TTLs of up to %v, but the grace period is %v. "+
			"A lock acquired after index %d may be granted again while its holder still trusts it; --grace %[1]v prevents that.",
			longestTTL, report.Grace, report.Index))
	}
	if d := src.Discarded; d != nil && d.Grace > report.Grace {
		report.Warnings = append(report.Warnings, fmt.Sprintf("The discarded entries may have granted locks that need a grace period of %v, "+
			"but it is %v. Only fencing protects them after that.", d.Grace, report.Grace))
	}
	if mib := blocked * tombstoneBytes >> 20; mib >= minReportedMiB {
		report.Warnings = append(report.Warnings, fmt.Sprintf("Each node needs about %d MiB for the blocked names until they expire.", mib))
	}
	if table.HasAccessState() {
		report.Warnings = append(report.Warnings, fmt.Sprintf("The policy and API tokens are those of index %d. "+
			"Repeat any later revocation or policy change.", report.Index))
	}
	return report, nil
}

func duration(ms lockcmd.Millis) time.Duration { return time.Duration(ms) * time.Millisecond }

// auditRecord returns the first command of the new log. The recovery itself is part of the snapshot, so
// that no node can ever serve the state from before it.
func auditRecord(src Source, opts Options, r *Report) lockcmd.Command {
	var discarded string
	if d := src.Discarded; d != nil {
		discarded = fmt.Sprintf("; entries discarded: %d to %d", d.First, d.Last)
	}
	return &lockcmd.RecordAction{
		Principal: opts.Principal, Action: "cluster.recover", Target: r.Incarnation.String(), Result: "done",
		Reason: fmt.Sprintf("from %q at index %d of epoch %d; sessions ended: %d, grants ended: %d, grace period: %v%s",
			src.Description, r.Index, r.PreviousEpoch, r.Sessions, r.Grants, r.Grace, discarded),
	}
}
