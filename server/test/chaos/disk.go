package chaos

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/raftnode/snapshot"
)

// diskFull fills a node's file system.
func diskFull(r *round) (func() error, error) {
	i := r.order()[0]
	filler := filepath.Join(r.node(i).Dir, "filler")
	f, err := os.Create(filler)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	for size := 1 << 20; size >= 512; {
		if _, err := f.Write(make([]byte, size)); err != nil {
			size /= 2
		}
	}
	_ = f.Sync() // it has no room either
	return func() error {
		if r.node(i).PID() == 0 {
			r.finds("disk-full: the node has stopped")
			r.keepLog(i)
		}
		return os.Remove(filler)
	}, nil
}

// trace has a process's calls to the system fail or wait, until it is undone.
func trace(pid int, inject string) (func() error, error) {
	cmd := exec.Command("strace", "-f", "-o", "/dev/null", "-e", "trace=fdatasync,fsync", "-e", inject, "-p", fmt.Sprint(pid))
	says, err := cmd.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	lines := bufio.NewReader(says)
	first, _ := lines.ReadString('\n')
	if !strings.Contains(first, "attached") {
		_ = cmd.Wait()
		return nil, fmt.Errorf("strace: %s", strings.TrimSpace(first))
	}
	rest := make(chan struct{})
	go func() {
		defer close(rest)
		_, _ = io.Copy(io.Discard, lines)
	}()
	return func() error {
		_ = cmd.Process.Signal(syscall.SIGTERM) // it lets go of the process
		<-rest
		_ = cmd.Wait()
		return nil
	}, nil
}

// tryTracing finds out whether one process may trace another.
func tryTracing() error {
	cmd := exec.Command("cat")
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	defer func() { _, _ = in.Close(), cmd.Wait() }()
	return tryOut(trace(cmd.Process.Pid, "inject=fsync:error=EIO"))
}

// diskError makes every fsync of a node fail: it must stop, and must not start again with what it has.
func diskError(r *round) (func() error, error) {
	i := r.order()[0]
	undo, err := trace(r.node(i).PID(), "inject=fdatasync,fsync:error=EIO")
	if err != nil {
		return nil, err
	}
	return func() error {
		stopped := within(patience, func() bool { return r.node(i).PID() == 0 })
		if err := undo(); err != nil {
			return err
		}
		if !stopped {
			return errors.New("the node goes on though its disk fails")
		}
		r.keepLog(i)
		return r.mustNotStart(i)
	}, nil
}

// mustNotStart demands of a node that it knows its data to be damaged.
func (r *round) mustNotStart(i int) error {
	n := r.node(i)
	if err := n.Start(); err != nil {
		return err
	}
	select {
	case <-n.Exited():
		return nil
	case <-time.After(patience):
		return errors.New("the node starts with data that it cannot rely on")
	}
}

// diskStall has every fsync of a node take three seconds.
func diskStall(r *round) (func() error, error) {
	i := r.order()[0]
	undo, err := trace(r.node(i).PID(), "inject=fdatasync:delay_enter=3000000")
	if err != nil {
		return nil, err
	}
	return func() error {
		err := undo()
		_ = r.awaitReady(i) // or until it has ended: one that has given its disk up may still be on its way out
		return err
	}, nil
}

func powerLoss(r *round) (func() error, error) {
	i := r.order()[0]
	r.node(i).Pause()
	return func() error { return nil }, r.places.cutPower(i, r.node(i).Kill)
}

func powerLossAll(r *round) (func() error, error) {
	for _, n := range r.cluster.Nodes {
		n.Pause()
	}
	for i, n := range r.cluster.Nodes {
		if err := r.places.cutPower(i, n.Kill); err != nil {
			return nil, err
		}
	}
	return func() error { return nil }, nil
}

// damageFile changes the log of a node that does not run. It must refuse to start or stop when it meets the damage,
// perhaps much later, or what was changed must be of no use to it: the state hashes tell in the end.
func damageFile(damage func(f *os.File, size int64, c *rand.Rand) error) func(*round) (func() error, error) {
	return func(r *round) (func() error, error) {
		i := r.order()[0]
		n := r.node(i)
		n.Kill()
		r.keepLog(i)
		file := []string{"raft.db", "journal"}[r.chance.IntN(2)]
		f, err := os.OpenFile(filepath.Join(n.Dir, file), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }()
		info, err := f.Stat()
		if err != nil {
			return nil, err
		}
		r.flawed[i] = true
		return func() error { return nil }, damage(f, info.Size(), r.chance)
	}
}

const page = 4096

// written is a page that is not empty, without the zeros at its end: in most pages that is nearly all.
func written(f *os.File, size int64, c *rand.Rand) (offset int64, content []byte, err error) {
	all := make([]byte, page)
	for range 10_000 {
		offset = c.Int64N(size/page) * page
		if _, err := f.ReadAt(all, offset); err != nil {
			return 0, nil, err
		}
		if content = bytes.TrimRight(all, "\x00"); len(content) > 64 {
			return offset, content, nil
		}
	}
	return 0, nil, errors.New("the file has no page that is not empty")
}

func flipBit(f *os.File, size int64, c *rand.Rand) error {
	offset, content, err := written(f, size, c)
	if err != nil {
		return err
	}
	content[c.IntN(len(content))] ^= 1 << c.IntN(8)
	_, err = f.WriteAt(content, offset)
	return err
}

// tearPage leaves the second half of what a page has empty, as a write that was cut off does.
func tearPage(f *os.File, size int64, c *rand.Rand) error {
	offset, content, err := written(f, size, c)
	if err != nil {
		return err
	}
	clear(content[len(content)/2:])
	_, err = f.WriteAt(content, offset)
	return err
}

func cutFile(f *os.File, size int64, c *rand.Rand) error {
	offset, _, err := written(f, size, c)
	if err != nil {
		return err
	}
	return f.Truncate(offset)
}

// damageSnapshot flips a bit of a node's newest snapshot, or cuts one of its files: the node must not start.
func damageSnapshot(r *round) (func() error, error) {
	i := len(r.cluster.Nodes) - 1 // it makes many
	n := r.node(i)
	hasSnapshot := func() bool { newest, _ := snapshot.Newest(n.Dir); return newest != "" }
	if !within(patience, hasSnapshot) {
		return nil, fmt.Errorf("%s has no snapshot after %v", n.Name, patience)
	}
	n.Kill()
	r.keepLog(i)
	newest, _ := snapshot.Newest(n.Dir)
	files, err := os.ReadDir(newest)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(newest, files[r.chance.IntN(len(files))].Name())
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if at := r.chance.IntN(len(content)); r.chance.IntN(2) == 0 {
		content = content[:at]
	} else {
		content[at] ^= 1 << r.chance.IntN(8)
	}
	return func() error { return r.mustNotStart(i) }, os.WriteFile(path, content, 0o600)
}

// wipeData lets a node start with nothing: it is another node then, and the old one is removed.
func wipeData(r *round) (func() error, error) {
	i := r.order()[0]
	r.node(i).Kill()
	r.keepLog(i)
	return func() error { return r.replace(i) }, nil
}

// staleData gives a node back what it had on its disk some time ago. The others have gone on without it,
// and nobody else may fail meanwhile: what a majority has acknowledged is with one node less now.
func staleData(r *round) (func() error, error) {
	i := r.order()[0]
	n := r.node(i)
	backup := filepath.Join(memory(), fmt.Sprintf("hf%d-stale", r.places.id))
	n.Kill()
	if err := errors.Join(os.RemoveAll(backup), run("cp", "-r", n.Dir, backup)); err != nil {
		return nil, err
	}
	if err := r.revive(i); err != nil {
		return nil, err
	}
	return func() error {
		n.Kill()
		r.keepLog(i)
		if err := wipe(n.Dir); err != nil {
			return err
		}
		return errors.Join(run("cp", "-r", backup+"/.", n.Dir), run("sync", "-f", n.Dir), os.RemoveAll(backup))
	}, nil
}
