package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

const (
	// rotateTimeout lets a member report a KMS failure within the CLI's default timeout of 10s.
	rotateTimeout = 5 * time.Second
	// callTimeout is the additional time for reaching a member.
	callTimeout = 3 * time.Second

	initialRetireBackoff = time.Second
	maxRetireBackoff     = time.Minute
)

// encryptionKeys implements rpc.Encryption.
type encryptionKeys struct{ *Server }

func (s encryptionKeys) Cluster(ctx context.Context, rotate bool) *v1.EncryptionStatus {
	ctx, cancel := context.WithTimeout(ctx, rotateTimeout+callTimeout)
	defer cancel()
	// A stale configuration could omit a new member that still needs an old key.
	staleErr := s.confirmMembers(ctx)
	all := s.node.Members()
	reports := make([]*v1.MemberEncryption, len(all))
	var wg sync.WaitGroup
	for i, m := range all {
		wg.Go(func() { reports[i] = s.member(ctx, m, rotate) })
	}
	wg.Wait()
	slices.SortFunc(reports, func(a, b *v1.MemberEncryption) int { return cmp.Compare(a.GetNodeId(), b.GetNodeId()) })
	if staleErr != nil || slices.ContainsFunc(reports, rotationPending) {
		return &v1.EncryptionStatus{Members: reports}
	}
	return &v1.EncryptionStatus{Members: reports, RotationComplete: true, UnusedKeys: unusedKeys(reports)}
}

// confirmMembers returns nil once this node has applied the latest membership.
func (s encryptionKeys) confirmMembers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	return s.services.Barrier(ctx)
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

func (s encryptionKeys) member(ctx context.Context, m raftnode.Member, rotate bool) *v1.MemberEncryption {
	if m.ID == s.node.ID() {
		return s.Local(ctx, rotate)
	}
	client := s.peers.MemberClient(m)
	resp, err := client.EncryptionKeys(ctx, &peerv1.EncryptionKeysRequest{NodeId: m.ID, Rotate: rotate})
	if err != nil {
		return &v1.MemberEncryption{NodeId: m.ID, Error: "unreachable: " + err.Error()}
	}
	return resp.GetMember()
}

func (s encryptionKeys) Local(ctx context.Context, rotate bool) *v1.MemberEncryption {
	var rotateErr error
	if rotate {
		rotateErr = s.rotate(ctx)
	}
	report, err := s.report()
	if err := cmp.Or(rotateErr, err); err != nil {
		report.Error = err.Error()
	}
	return report
}

// report describes this node's keys. It also returns an error if they would prevent a restart.
func (s encryptionKeys) report() (report *v1.MemberEncryption, err error) {
	report = &v1.MemberEncryption{NodeId: s.node.ID()}
	if s.node.Keyring() == nil {
		return report, nil
	}
	status := s.node.Keyring().Status()
	report.WrappingKey, report.DataKey = status.WrappingKey, status.Primary.String()
	report.RotateTime = timestamppb.New(status.RotatedAt)
	for _, id := range status.Old {
		report.OldDataKeys = append(report.OldDataKeys, id.String())
	}
	report.ConfiguredKeys, err = s.config.EncryptionKey.IDs()
	if err == nil && !slices.Contains(report.GetConfiguredKeys(), status.WrappingKey) {
		err = fmt.Errorf("key %s is missing from the key file; the node cannot restart until you restore it or rotate", status.WrappingKey)
	}
	return report, err
}

func (s encryptionKeys) rotate(ctx context.Context) error {
	keys := s.node.Keyring()
	if keys == nil {
		return errors.New("the node is not encrypted")
	}
	ctx, cancel := context.WithTimeout(ctx, rotateTimeout)
	defer cancel()
	if err := keys.Rotate(ctx); err != nil {
		s.log.Warn("failed to rotate encryption keys", "error", err)
		return err
	}
	status := keys.Status()
	s.log.Info("rotated encryption keys", "data_key", status.Primary.String(), "wrapping_key", status.WrappingKey)
	if s.backups != nil {
		s.backups.KeysRotated()
	}
	select {
	case s.keysRotated <- struct{}{}:
	default:
	}
	return nil
}

// retireKeys retires old data keys after each rotation, including one that a restart interrupted.
func (s *Server) retireKeys(ctx context.Context) {
	if s.node.Keyring() == nil {
		return
	}
	for backoff := initialRetireBackoff; ; {
		var retry <-chan time.Time
		if err := s.node.RetireKeys(ctx, s.services.Barrier, s.reencryptHistory); err != nil && ctx.Err() == nil {
			s.log.Info("cannot retire old data keys yet", "reason", err, "retry_in", backoff)
			retry = time.After(backoff)
		}
		select {
		case <-retry:
			backoff = min(2*backoff, maxRetireBackoff)
		case <-s.keysRotated:
			backoff = initialRetireBackoff
		case <-ctx.Done():
			return
		}
	}
}

// encryptionMetrics returns zero values if the node is not encrypted.
func (s *Server) encryptionMetrics() (dataKeys int, keyAge time.Duration) {
	if s.node.Keyring() == nil {
		return 0, 0
	}
	status := s.node.Keyring().Status()
	return 1 + len(status.Old), time.Since(status.RotatedAt)
}
