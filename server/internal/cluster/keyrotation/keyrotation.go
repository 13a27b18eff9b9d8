// Package keyrotation reports and rotates the encryption keys of all members, and retires the local node's
// old data keys afterwards (HF-18). Package encryption implements the keys themselves.
package keyrotation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/membership"
	"github.com/holdfast-dev/holdfast/server/internal/parallel"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

const (
	// rotateTimeout lets a member report a KMS failure within the CLI's default timeout of 10s.
	rotateTimeout = 5 * time.Second
	// callTimeout is the additional time for reaching a member.
	callTimeout = 3 * time.Second
	// barrierTimeout bounds the wait for the latest membership.
	barrierTimeout = 3 * time.Second

	initialRetireBackoff = time.Second
	maxRetireBackoff     = time.Minute
)

// Config holds the dependencies of a Rotator. All pointers and functions are required.
type Config struct {
	Node  *raftnode.Node
	Peers *membership.Peers
	// Key is the node's configured source of wrapping keys.
	Key encryption.KeySource
	// Barrier blocks until this node has applied everything that was committed before the call.
	Barrier func(context.Context) error
	// Reencrypt rewrites the data outside Raft that is not encrypted with the primary data key.
	Reencrypt func(ctx context.Context, primary encryption.KeyID) error
	// RotateAudit rotates the keys of the audit log, which the node needs for a restart just like its own.
	RotateAudit func(context.Context) error
	// OnRotated is called after this node has rotated its keys. It must not block.
	OnRotated func()
	Logger    *slog.Logger
}

// Rotator implements rpc.Encryption, also on a node without encryption. It is safe for concurrent use.
type Rotator struct {
	config  Config
	node    *raftnode.Node
	rotated chan struct{} // wakes Run
}

// New returns a Rotator that retires no keys until Run is called.
func New(config Config) *Rotator {
	return &Rotator{config: config, node: config.Node, rotated: make(chan struct{}, 1)}
}

// Cluster reports the keys of all members. If rotate is set, each member rotates them first.
func (r *Rotator) Cluster(ctx context.Context, rotate bool) *v1.EncryptionStatus {
	ctx, cancel := context.WithTimeout(ctx, rotateTimeout+callTimeout)
	defer cancel()
	// A stale configuration could omit a new member that still needs an old key.
	staleErr := r.confirmMembers(ctx)
	reports := parallel.Map(r.node.Members(), func(m raftnode.Member) *v1.MemberEncryption { return r.member(ctx, m, rotate) })
	slices.SortFunc(reports, func(a, b *v1.MemberEncryption) int { return cmp.Compare(a.GetNodeId(), b.GetNodeId()) })
	if staleErr != nil || slices.ContainsFunc(reports, rotationPending) {
		return &v1.EncryptionStatus{Members: reports}
	}
	return &v1.EncryptionStatus{Members: reports, RotationComplete: true, UnusedKeys: unusedKeys(reports)}
}

// confirmMembers returns nil once this node has applied the latest membership.
func (r *Rotator) confirmMembers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	return r.config.Barrier(ctx)
}

func rotationPending(m *v1.MemberEncryption) bool {
	return m.GetError() != "" || len(m.GetOldDataKeys()) > 0 || slices.Index(m.GetConfiguredKeys(), m.GetWrappingKey()) > 0
}

// unusedKeys returns the configured keys that wrap no member's keyset (HF-18.7).
func unusedKeys(reports []*v1.MemberEncryption) []string {
	var configured, used []string
	for _, m := range reports {
		configured, used = append(configured, m.GetConfiguredKeys()...), append(used, m.GetWrappingKey())
	}
	slices.Sort(configured)
	return slices.DeleteFunc(slices.Compact(configured), func(id string) bool { return slices.Contains(used, id) })
}

func (r *Rotator) member(ctx context.Context, m raftnode.Member, rotate bool) *v1.MemberEncryption {
	if m.ID == r.node.ID() {
		return r.Local(ctx, rotate)
	}
	client := r.config.Peers.MemberClient(m)
	resp, err := client.EncryptionKeys(ctx, &peerv1.EncryptionKeysRequest{NodeId: m.ID, Rotate: rotate})
	if err != nil {
		return &v1.MemberEncryption{NodeId: m.ID, Error: "unreachable: " + err.Error()}
	}
	return resp.GetMember()
}

// Local is like Cluster for this node alone.
func (r *Rotator) Local(ctx context.Context, rotate bool) *v1.MemberEncryption {
	var rotateErr error
	if rotate {
		rotateErr = r.rotate(ctx)
	}
	report, err := r.report()
	if err := cmp.Or(rotateErr, err); err != nil {
		report.Error = err.Error()
	}
	return report
}

// report describes this node's keys. It also returns an error if they would prevent a restart.
func (r *Rotator) report() (report *v1.MemberEncryption, err error) {
	report = &v1.MemberEncryption{NodeId: r.node.ID()}
	if r.node.Keyring() == nil {
		return report, nil
	}
	status := r.node.Keyring().Status()
	report.WrappingKey, report.DataKey = status.WrappingKey, status.Primary.String()
	report.RotateTime = timestamppb.New(status.RotatedAt)
	for _, id := range status.Old {
		report.OldDataKeys = append(report.OldDataKeys, id.String())
	}
	report.ConfiguredKeys, err = r.config.Key.IDs()
	if err == nil && !slices.Contains(report.GetConfiguredKeys(), status.WrappingKey) {
		err = fmt.Errorf("key %s is missing from the key file; the node cannot restart until you restore it or rotate", status.WrappingKey)
	}
	return report, err
}

func (r *Rotator) rotate(ctx context.Context) error {
	keys := r.node.Keyring()
	if keys == nil {
		return errors.New("the node is not encrypted")
	}
	ctx, cancel := context.WithTimeout(ctx, rotateTimeout)
	defer cancel()
	if err := keys.Rotate(ctx); err != nil {
		r.config.Logger.Warn("failed to rotate encryption keys", "error", err)
		return err
	}
	status := keys.Status()
	r.config.Logger.Info("rotated encryption keys", "data_key", status.Primary.String(), "wrapping_key", status.WrappingKey)
	r.config.OnRotated()
	select {
	case r.rotated <- struct{}{}:
	default:
	}
	return r.config.RotateAudit(ctx)
}

// Run retires old data keys after each rotation, including one that a restart interrupted, until ctx is done.
func (r *Rotator) Run(ctx context.Context) {
	if r.node.Keyring() == nil {
		return
	}
	for backoff := initialRetireBackoff; ; {
		var retry <-chan time.Time
		if err := r.node.RetireKeys(ctx, r.config.Barrier, r.config.Reencrypt); err != nil && ctx.Err() == nil {
			r.config.Logger.Info("cannot retire old data keys yet", "reason", err, "retry_in", backoff)
			retry = time.After(backoff)
		}
		select {
		case <-retry:
			backoff = min(2*backoff, maxRetireBackoff)
		case <-r.rotated:
			backoff = initialRetireBackoff
		case <-ctx.Done():
			return
		}
	}
}

// DataKeys returns the number of data keys and the age of the primary one, or zeros without encryption.
func (r *Rotator) DataKeys() (count int, age time.Duration) {
	if r.node.Keyring() == nil {
		return 0, 0
	}
	status := r.node.Keyring().Status()
	return 1 + len(status.Old), time.Since(status.RotatedAt)
}
