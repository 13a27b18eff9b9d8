package doctor

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/parallel"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/security/certstore"
)

// Examine tests this node's connections, files and backup store. It returns within localTimeout.
func (d *Doctor) Examine(ctx context.Context, req *peerv1.ExamineRequest) (*peerv1.ExamineResponse, error) {
	if id := d.config.Node.ID(); req.GetNodeId() != id {
		return nil, connect.Errorf(connect.CodeFailedPrecondition, "the address belongs to node %s", id)
	}
	ctx, cancel := context.WithTimeout(ctx, localTimeout)
	defer cancel()
	sample := d.sample.Load()
	resp := &peerv1.ExamineResponse{
		ExpectedVoters: uint32(d.config.ExpectedVoters), MemoryLimitBytes: uint64(d.config.MemoryLimit),
		Disks: d.disks(sample), Forecasts: sample.forecasts, ForecastHistory: durationpb.New(sample.history),
		Load: loadReport(d.config.Cluster().Load()),
	}
	if u, err := url.Parse(d.config.ClientURL); err == nil && d.config.ClientTLS != nil && !d.config.ClientTLS.CoversHost(u.Hostname()) {
		resp.UncoveredHost = u.Hostname()
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		resp.Files = unlessStuck(ctx, d.readingFiles, func() *peerv1.FileReport { return d.readFiles(ctx) })
	})
	wg.Go(func() { resp.Store = d.probeStore(ctx, req.GetBackupIndex()) })
	resp.Dials = d.dialMembers(ctx)
	wg.Wait()
	return resp, nil
}

// unlessStuck returns the result of f, or nil if ctx ends first, because a call to a file system cannot be
// cancelled. f holds the slot until it returns.
func unlessStuck[T any](ctx context.Context, slot chan struct{}, f func() *T) *T {
	select {
	case slot <- struct{}{}:
	case <-ctx.Done():
		return nil
	}
	done := make(chan *T, 1)
	go func() {
		defer func() { <-slot }()
		done <- f()
	}()
	select {
	case result := <-done:
		return result
	case <-ctx.Done():
		return nil
	}
}

func (d *Doctor) disks(s *sample) []*peerv1.DiskReport {
	if age := time.Since(s.at); age > maxSampleAge {
		return []*peerv1.DiskReport{{Name: "disk", Error: "it has not responded for " + approximate(age)}}
	}
	if len(s.disks) == 0 {
		return []*peerv1.DiskReport{{Name: "disk"}}
	}
	disks := slices.Clone(s.disks)
	if err := d.config.AuditError(); err != nil {
		last := proto.CloneOf(disks[len(disks)-1])
		last.Error, disks[len(disks)-1] = "cannot write the audit log: "+errorText(err), last
	}
	return disks
}

// dialMembers skips the pairs of gateways, which exchange no locks and may be many.
func (d *Doctor) dialMembers(ctx context.Context) []*peerv1.DialResult {
	self := raftnode.Member{ID: d.config.Node.ID()}
	targets := slices.DeleteFunc(d.config.Node.Members(), func(m raftnode.Member) bool {
		return m.ID == self.ID || m.Kind() == datadir.Gateway && self.Kind() == datadir.Gateway
	})
	return parallel.Map(targets, func(m raftnode.Member) *peerv1.DialResult {
		rejected, err := d.config.Port.Probe(ctx, m.ID, d.config.Peers.Address(m))
		return &peerv1.DialResult{NodeId: m.ID, Rejected: rejected, Error: errorText(err)}
	})
}

func (d *Doctor) readFiles(ctx context.Context) *peerv1.FileReport {
	c := d.config
	report, problems := &peerv1.FileReport{}, append(c.CheckFiles(), c.Node.CheckSnapshot())
	if id, _, err := datadir.Identify(c.Dir); err != nil {
		problems = append(problems, err)
	} else if id != c.Node.ID() {
		problems = append(problems, fmt.Errorf("its data directory %s now belongs to node %s", c.Dir, id))
	}
	for _, store := range slices.Compact([]*certstore.Store{c.ClientTLS, c.PeerTLS}) {
		if store != nil {
			changed, err := store.CheckFiles()
			report.TlsChanged, problems = report.GetTlsChanged() || changed, append(problems, err)
		}
	}
	if keyring := c.Node.Keyring(); keyring != nil {
		keys, err := c.Key.IDs()
		if needed := keyring.Status().WrappingKey; err == nil && !slices.Contains(keys, needed) {
			err = fmt.Errorf("key %s is missing from the key file %s", needed, c.Key.Path())
		} else if err == nil {
			_, err = datadir.ReadCipher(ctx, c.Dir, c.Key)
		}
		report.Encrypted, report.WrappingKeys, report.KeyPlacement, problems = true, keys, placement(c.Key.Path(), c.Dir), append(problems, err)
	}
	for _, err := range problems {
		if err != nil {
			report.Errors = append(report.Errors, errorText(err))
		}
	}
	return report
}

func (d *Doctor) probeStore(ctx context.Context, index uint64) *peerv1.StoreReport {
	backups := d.config.Backups()
	if backups == nil || datadir.KindOf(d.config.Node.ID()) == datadir.Gateway {
		return nil
	}
	report := unlessStuck(ctx, d.probingStore, func() *peerv1.StoreReport {
		found, err := backups.Probe(ctx, index)
		return &peerv1.StoreReport{Placement: placement(backups.Location().Path(), d.config.Dir), HasBackup: found, Error: errorText(err)}
	})
	if report == nil {
		report = &peerv1.StoreReport{Error: "no response within " + localTimeout.String()}
	}
	report.Store = strings.ToValidUTF8(backups.Location().String(), "?")
	return report
}

// placement follows symbolic links. A path that does not exist is on the file system of its nearest ancestor that does.
func placement(path, dataDir string) peerv1.Placement {
	if path == "" {
		return peerv1.Placement_PLACEMENT_UNSPECIFIED
	}
	path, device := resolve(path)
	dataDir, dataDevice := resolve(dataDir)
	rel, _ := filepath.Rel(dataDir, path)
	switch {
	case filepath.IsLocal(rel):
		return peerv1.Placement_PLACEMENT_DATA_DIRECTORY
	case device == dataDevice:
		return peerv1.Placement_PLACEMENT_SAME_FILE_SYSTEM
	}
	return peerv1.Placement_PLACEMENT_OTHER_FILE_SYSTEM
}

// resolve returns the real path, and the device of the nearest of path and its ancestors that exists.
func resolve(path string) (resolved string, device any) {
	path, _ = filepath.Abs(path)
	for ancestor := path; ; ancestor = filepath.Dir(ancestor) {
		resolved, linkErr := filepath.EvalSymlinks(ancestor)
		if info, err := os.Stat(ancestor); errors.Join(linkErr, err) == nil {
			return filepath.Join(resolved, strings.TrimPrefix(path, ancestor)), info.Sys().(*syscall.Stat_t).Dev
		}
		if ancestor == filepath.Dir(ancestor) {
			return path, nil
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return strings.ToValidUTF8(err.Error(), "?")
}
