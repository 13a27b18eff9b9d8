package chaos

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// The faults in this file put an earlier copy in the place of a data directory, as restoring a volume snapshot does.

// copyAge lets the members, which compare their progress every second, see that a node has passed its copy.
const copyAge = 3 * time.Second

func (r *round) copyOf(i int) string {
	return filepath.Join(scratchDir(), fmt.Sprintf("hf%d-copy-%d", r.testbed.id, i))
}

// copyData copies the data directories of the given nodes at one instant.
func (r *round) copyData(nodes ...int) (err error) {
	for _, i := range nodes {
		r.node(i).Pause()
	}
	for _, i := range nodes {
		err = errors.Join(err, r.awaitPaused(i), os.RemoveAll(r.copyOf(i)), run("cp", "-r", r.node(i).Dir, r.copyOf(i)))
	}
	for _, i := range nodes {
		r.node(i).Resume()
	}
	return err
}

// awaitPaused waits until SIGSTOP has reached every thread of node i, if it is running.
func (r *round) awaitPaused(i int) error {
	if !waitFor(recoveryTimeout, func() bool {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", r.node(i).PID()))
		for _, path := range threads {
			if status, err := os.ReadFile(path); err == nil && !strings.Contains(string(status), "State:\tT") {
				return false
			}
		}
		return true
	}) {
		return fmt.Errorf("%s does not pause", r.node(i).Name)
	}
	return nil
}

// revertData replaces the data of stopped nodes with their copies.
func (r *round) revertData(nodes ...int) (err error) {
	r.dataDestroyed = true
	for _, i := range nodes {
		dir := r.node(i).Dir
		err = errors.Join(err, wipe(dir), run("cp", "-r", r.copyOf(i)+"/.", dir), run("sync", "-f", dir), os.RemoveAll(r.copyOf(i)))
	}
	return err
}

func (r *round) startAll(nodes []int) (err error) {
	for _, i := range nodes {
		err = errors.Join(err, r.start(i))
	}
	return err
}

// staleData reverts one node to the state of an earlier crash, while the others keep running.
func staleData(r *round) (func() error, error) {
	i := r.shuffledNodes()[0]
	r.node(i).Kill()
	if err := r.copyData(i); err != nil {
		return nil, err
	}
	return func() error {
		r.node(i).Kill()
		r.archiveLog(i)
		return r.revertData(i)
	}, r.startAndWait(i)
}

// revertIntoQuorum reverts one node, and starts it with a minority that has missed the latest entries. Together they
// are a quorum without those entries, so they must not elect a leader until another node returns.
func revertIntoQuorum(r *round) (func() error, error) {
	nodes := r.shuffledNodes()
	reverted, quorum := nodes[0], nodes[:len(nodes)/2+1]
	if err := errors.Join(r.copyData(reverted), r.work()); err != nil {
		return nil, err
	}
	time.Sleep(copyAge)
	for _, i := range quorum[1:] {
		r.node(i).Kill()
	}
	if err := r.work(); err != nil {
		return nil, err
	}
	for _, n := range r.cluster.Nodes {
		n.Kill()
	}
	r.archiveLog(reverted)
	if err := r.revertData(reverted); err != nil {
		return nil, err
	}
	return func() error { // recoverCluster restarts the other nodes
		if waitFor(copyAge, func() bool { return r.leader() >= 0 }) {
			return fmt.Errorf("a leader was elected with the vote of %s, which was reverted", r.node(reverted).Name)
		}
		return nil
	}, r.startAll(quorum)
}

// revertAll reverts every node of a cluster that has no backup store. The nodes cannot know, so they serve a
// history that has forked. Their tokens must still exceed those that they have forgotten.
func revertAll(r *round) (func() error, error) {
	nodes := r.shuffledNodes()
	if err := errors.Join(r.work(), r.copyData(nodes...), r.work(), r.endEpoch()); err != nil {
		return nil, err
	}
	failed := r.epoch().to
	r.beginEpoch(source{})
	r.epoch().firstIndex, r.epoch().forked = 1, true
	return func() error {
		_, err := r.withStaleHolder(failed, func() error {
			if err := errors.Join(r.startAll(nodes), r.awaitHealthy()); err != nil {
				return err
			}
			time.Sleep(r.config.FaultDuration)
			return r.replaceClients() // locks that they released after the copy are held again until their sessions end
		})
		return err
	}, r.revertData(nodes...)
}

// revertBehindArchive reverts every node of a cluster whose backup store shows that the log went further. No node
// may serve. The cluster is then restored from the store.
func revertBehindArchive(r *round) (func() error, error) {
	nodes := r.shuffledNodes()
	if err := errors.Join(r.awaitArchive(), r.copyData(nodes...), r.work(), r.awaitArchive(), r.endEpoch()); err != nil {
		return nil, err
	}
	return r.recoveryBy(func() error {
		if err := r.startAll(nodes); err != nil {
			return err
		}
		for _, n := range r.cluster.Nodes {
			if !waitFor(recoveryTimeout, func() bool { return n.PID() == 0 }) {
				return fmt.Errorf("%s keeps running with data that is behind the archive: %s", n.Name, r.describeNodes())
			}
			if err := wipe(n.Dir); err != nil {
				return err
			}
		}
		return r.restoreFromStore()
	}), r.revertData(nodes...)
}
