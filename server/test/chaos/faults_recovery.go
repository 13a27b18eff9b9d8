package chaos

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// The faults in this file are repaired as docs/guides tells an operator to, with the CLI.

const commandTimeout = 5 * time.Minute

// command returns a CLI command with the endpoints, the admin token and the key in its environment.
func (r *round) command(ctx context.Context, args ...string) *exec.Cmd {
	r.logSchedule("holdfast %s", strings.Join(args, " "))
	cmd := exec.CommandContext(ctx, r.config.Binary, append(args, "--output=json", "--timeout=1m")...)
	cmd.Env = append(os.Environ(), "HOLDFAST_ENDPOINTS="+strings.Join(r.endpoints, ","), tokenEnv+"=")
	if c := r.cluster.Credentials; c != nil {
		cmd.Env = append(cmd.Env, caFileEnv+"="+c.CAFile, tokenEnv+"="+c.AdminToken, "HOLDFAST_ENCRYPTION_KEY="+r.key.Location)
	}
	return cmd
}

// cli runs a command, and decodes the last JSON value of its output into result unless that is nil.
func (r *round) cli(result any, args ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	cmd, stderr := r.command(ctx, args...), &tailBuffer{}
	cmd.Stderr = stderr
	out, err := cmd.Output()
	var last json.RawMessage
	for values := json.NewDecoder(bytes.NewReader(out)); err == nil && values.More(); {
		err = values.Decode(&last)
	}
	if err == nil && result != nil {
		err = json.Unmarshal(last, result)
	}
	if err != nil {
		return fmt.Errorf("holdfast %s: %w\n%s%s", strings.Join(args, " "), err, out, stderr)
	}
	return nil
}

// work lets the clients make progress, so that there is something to keep or to lose.
func (r *round) work() error {
	_, err := r.awaitIncrements(15, now())
	return err
}

// replaceNode destroys a node and starts an empty one. Autopilot moves the vote.
func replaceNode(r *round) (func() error, error) {
	i := r.shuffledNodes()[0]
	return r.destroyNode(i, r.memberID(r.node(i).PeerAddr))
}

// destroyNode wipes node i, whose member ID is old, and returns the function that replaces it.
func (r *round) destroyNode(i int, old string) (func() error, error) {
	r.node(i).Kill()
	r.archiveLog(i)
	delete(r.corrupted, i)
	r.dataDestroyed = true
	return func() error {
		if err := r.startAndWait(i); err != nil {
			return err
		}
		if err := r.awaitHealthy(); err != nil {
			return err
		}
		// After address-swap, the old member can have another name. It would then remain a learner for 15 minutes.
		if !waitFor(recoveryTimeout, func() bool { return old == "" || r.removeMember(old) }) {
			return errors.New("timed out removing the old member")
		}
		return nil
	}, wipe(r.node(i).Dir)
}

// destroyCluster ends the epoch, and wipes every node but the survivor, which may be -1.
func (r *round) destroyCluster(survivor int) error {
	err := errors.Join(r.work(), r.endEpoch())
	for i, n := range r.cluster.Nodes {
		if i != survivor && err == nil {
			err = wipe(n.Dir)
		}
	}
	return err
}

// configFlag writes the settings of n that the recovery commands need to a file, and returns its --config.
func (r *round) configFlag(n *devcluster.Node) (string, error) {
	var peers []string
	for _, peer := range r.cluster.Nodes {
		peers = append(peers, peer.PeerAddr)
	}
	settings := map[string]any{"dir": n.Dir, "name": n.Name, "join": peers}
	if c := r.cluster.Credentials; c != nil {
		settings["tls"], settings["auth"] = map[string]any{"dir": n.TLSDir}, map[string]any{"admin_token_file": c.AdminTokenFile}
	}
	path := filepath.Join(r.testbed.dir, n.Name+".yaml")
	data, err := json.Marshal(settings)
	return "--config=" + path, errors.Join(err, os.WriteFile(path, data, 0o600))
}

// rebuild runs `backup restore` or `cluster recover` for one node and starts it. The others, which are
// empty, are started first and wait for it.
func (r *round) rebuild(first int, from source, args ...string) error {
	var report struct {
		Epoch  uint32
		Grants int
		Source struct{ Index uint64 }
	}
	config, err := r.configFlag(r.node(first))
	for i, n := range r.cluster.Nodes {
		if i != first && err == nil {
			n.JoinAt(r.node(first).PeerAddr)
			err = n.Start()
		}
	}
	if err != nil {
		return err
	}
	args = append(args, config, "--grace", r.grace.String())
	if err := r.cli(&report, args...); err != nil {
		return err
	}
	if report.Grants < r.heldLocks {
		return fmt.Errorf("the source has %d grants, want at least %d", report.Grants, r.heldLocks)
	}
	from.index = report.Source.Index
	r.beginEpoch(from)
	r.epoch().number = report.Epoch
	if err := r.startAndWait(first); err != nil {
		return err
	}
	return r.repeatStep(args)
}

// backupFile is the result of `backup save`, which ran between from and to.
type backupFile struct {
	content  []byte
	epoch    *epoch
	from, to time.Duration
}

// restoreBackup saves a backup, loses all disks a little later, and restores it.
func restoreBackup(r *round) (func() error, error) {
	if err := r.work(); err != nil {
		return nil, err
	}
	path, from := filepath.Join(r.testbed.dir, fmt.Sprintf("epoch-%d.hfb", r.epoch().number)), now()
	if err := r.cli(nil, "backup", "save", path); err != nil {
		return nil, err
	}
	content, err := os.ReadFile(path)
	r.backup = backupFile{content, r.epoch(), from, now()}
	if err := errors.Join(err, r.cli(nil, "backup", "verify", path)); err != nil {
		return nil, err
	}
	return restoreAgain(r)
}

// restoreAgain loses all disks and restores a new copy of the last backup, so that nothing but the clock
// tells it about earlier restores.
func restoreAgain(r *round) (func() error, error) {
	dir, err := os.MkdirTemp(r.testbed.dir, "copy")
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "locks.hfb")
	return r.recoveryBy(func() error {
		if err := r.rebuild(0, source{epoch: r.backup.epoch}, "backup", "restore", path); err != nil {
			return err
		}
		return r.checkRecoveryPoint(r.epoch().source, r.backup.from, r.backup.to)
	}), errors.Join(os.WriteFile(path, r.backup.content, 0o600), r.destroyCluster(-1))
}

func (r *round) backupStore() string { return filepath.Join(r.testbed.dir, "backups") }

// awaitArchive waits until the store can restore everything that is committed now.
func (r *round) awaitArchive() error {
	var index uint64
	var last *v1.BackupStatus
	if !waitFor(recoveryTimeout, func() bool {
		s, _ := r.status(r.node(r.pickNode(true)))
		last = s.GetBackup()
		if index == 0 && s.GetNodeId() == s.GetLeaderId() {
			index = s.GetStamp().GetIndex()
		}
		return index > 0 && last.GetArchivedIndex() >= index
	}) {
		return fmt.Errorf("index %d was not archived within %v: %v", index, recoveryTimeout, last)
	}
	return nil
}

func (r *round) restoreFromStore(flags ...string) error {
	return r.rebuild(0, source{epoch: r.epoch()}, append([]string{"backup", "restore", r.backupStore(),
		"--from-epoch", fmt.Sprint(r.epoch().number)}, flags...)...)
}

// restoreArchive loses all disks and restores as much as was archived.
func restoreArchive(r *round) (func() error, error) {
	return r.recoveryBy(func() error { return r.restoreFromStore() }), errors.Join(r.awaitArchive(), r.destroyCluster(-1))
}

// restoreToTime loses all disks and restores to a time in the middle of the archive.
func restoreToTime(r *round) (func() error, error) {
	const resolution = 2 * time.Millisecond // of the times in the archive
	if err := errors.Join(r.awaitArchive(), r.work()); err != nil {
		return nil, err
	}
	from, target, to := now(), time.Now(), now()
	return r.recoveryBy(func() error {
		if err := r.restoreFromStore("--to-time", target.UTC().Format(time.RFC3339Nano)); err != nil {
			return err
		}
		return r.checkRecoveryPoint(r.epoch().source, from-resolution, to+resolution)
	}), errors.Join(r.work(), r.awaitArchive(), r.destroyCluster(-1))
}

// loseMajority loses all disks but one, whose node has missed the latest entries.
func loseMajority(r *round) (func() error, error) {
	if err := r.work(); err != nil {
		return nil, err
	}
	survivor := r.rng.IntN(len(r.cluster.Nodes)/2 + 1) // it commits alone at first, so it must keep its log; see logArgs
	dir := r.node(survivor).Dir
	r.node(survivor).Kill()
	if err := r.destroyCluster(survivor); err != nil {
		return nil, err
	}
	var last uint64
	err := raftnode.ReadLog(context.Background(), dir, r.key, func(record raftnode.LogRecord) error {
		r.archive[record.Index], last = archivedRecord{LogRecord: record}, record.Index // a recovery also applies uncommitted entries
		return record.Err
	})
	log, logErr := r.archive.entries(r.epoch().firstIndex, last)
	return r.recoveryBy(func() error {
		if err := r.cli(nil, "cluster", "recover", "--dir", dir, "--dry-run"); err != nil {
			return err
		}
		return r.rebuild(survivor, source{epoch: r.epoch(), log: log}, "cluster", "recover")
	}), errors.Join(err, logErr)
}

// loseRegion loses the primary with the traffic in flight, and promotes the standbys. It requires r.regions.
func loseRegion(r *round) (func() error, error) {
	if err := r.work(); err != nil {
		return nil, err
	}
	r.regions.Link.Cut()
	err := r.endEpoch()
	r.cluster = r.regions.Standby
	return r.recoveryBy(func() error {
		var candidate struct {
			Index uint64 `json:",string"`
		}
		var err error
		waitFor(recoveryTimeout, func() bool { // the guide says to wait until the standbys have noticed
			err = r.cli(&candidate, "standby", "promote", "--dry-run")
			return err == nil || !strings.Contains(err.Error(), "the primary is still running")
		})
		if err != nil {
			return err
		}
		r.beginEpoch(source{epoch: r.epoch(), index: candidate.Index})
		var status struct{ Cluster struct{ Epoch uint32 } }
		err = r.cli(&status, "standby", "promote", "--grace", r.grace.String())
		r.epoch().number = status.Cluster.Epoch
		return err
	}), err
}
