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

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
)

// diskFull fills a node's file system.
func diskFull(r *round) (func() error, error) {
	i := r.shuffledNodes()[0]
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
	_ = f.Sync() // may fail with ENOSPC
	return func() error {
		// Without the sync, a power loss that follows would bring the file back.
		err := errors.Join(os.Remove(filler), run("sync", "-f", r.node(i).Dir))
		// A write that has just failed may be stopping the node. Wait until it is ready or has exited.
		_ = r.awaitReady(i)
		if r.node(i).PID() == 0 {
			r.countEffect("disk-full: node stopped")
			r.archiveLog(i)
		}
		return err
	}, nil
}

// injectSyscallFault attaches strace to a process to fail or delay its fsync calls. The returned
// function detaches it.
func injectSyscallFault(pid int, inject string) (func() error, error) {
	cmd := exec.Command("strace", "-f", "-o", "/dev/null", "-e", "trace=fdatasync,fsync", "-e", inject, "-p", fmt.Sprint(pid))
	stderr, err := cmd.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	lines := bufio.NewReader(stderr)
	first, _ := lines.ReadString('\n')
	if !strings.Contains(first, "attached") {
		_ = cmd.Wait()
		return nil, fmt.Errorf("strace: %s", strings.TrimSpace(first))
	}
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		_, _ = io.Copy(io.Discard, lines)
	}()
	return func() error {
		_ = cmd.Process.Signal(syscall.SIGTERM) // strace detaches on SIGTERM
		<-drained
		_ = cmd.Wait()
		return nil
	}, nil
}

// probeStrace checks that strace is installed and permitted to attach to a process.
func probeStrace() error {
	cmd := exec.Command("cat")
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	defer func() { _, _ = in.Close(), cmd.Wait() }()
	return undoNow(injectSyscallFault(cmd.Process.Pid, "inject=fsync:error=EIO"))
}

// diskError fails every fsync of a node. The node must exit and refuse to restart from its data
// directory (HF-10.4).
func diskError(r *round) (func() error, error) {
	i := r.shuffledNodes()[0]
	undo, err := injectSyscallFault(r.node(i).PID(), "inject=fdatasync,fsync:error=EIO")
	if err != nil {
		return nil, err
	}
	return func() error {
		stopped := waitFor(recoveryTimeout, func() bool { return r.node(i).PID() == 0 })
		if err := undo(); err != nil {
			return err
		}
		if !stopped {
			return errors.New("node kept running after fsync failed")
		}
		r.archiveLog(i)
		return r.mustNotStart(i)
	}, nil
}

// mustNotStart starts node i on corrupt data and returns an error unless it exits.
func (r *round) mustNotStart(i int) error {
	n := r.node(i)
	if err := n.Start(); err != nil {
		return err
	}
	select {
	case <-n.Exited():
		return nil
	case <-time.After(recoveryTimeout):
		return errors.New("node started with corrupt data")
	}
}

// diskStall delays every fdatasync of a node by three seconds.
func diskStall(r *round) (func() error, error) {
	i := r.shuffledNodes()[0]
	undo, err := injectSyscallFault(r.node(i).PID(), "inject=fdatasync:delay_enter=3000000")
	if err != nil {
		return nil, err
	}
	return func() error {
		err := undo()
		// The disk watchdog may be stopping the node. Wait until it is ready or has exited.
		_ = r.awaitReady(i)
		return err
	}, nil
}

func powerLoss(r *round) (func() error, error) {
	i := r.shuffledNodes()[0]
	r.node(i).Pause()
	return func() error { return nil }, r.testbed.cutPower(i, r.node(i).Kill)
}

func powerLossAll(r *round) (func() error, error) {
	for _, n := range r.cluster.Nodes {
		n.Pause()
	}
	for i, n := range r.cluster.Nodes {
		if err := r.testbed.cutPower(i, n.Kill); err != nil {
			return nil, err
		}
	}
	return func() error { return nil }, nil
}

// corruptFile returns a fault that kills a node and corrupts its database or WAL. The node must
// detect the corruption, at startup or later, unless it hit unused data. The final comparison of
// logs and state hashes catches undetected corruption.
func corruptFile(corrupt func(f *os.File, size int64, rng *rand.Rand) error) func(*round) (func() error, error) {
	return func(r *round) (func() error, error) {
		i := r.shuffledNodes()[0]
		n := r.node(i)
		n.Kill()
		r.archiveLog(i)
		file := []string{datadir.DatabaseFile, datadir.WALFile}[r.rng.IntN(2)]
		f, err := os.OpenFile(filepath.Join(n.Dir, file), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }()
		info, err := f.Stat()
		if err != nil {
			return nil, err
		}
		r.corrupted[i] = true
		return func() error { return nil }, corrupt(f, info.Size(), r.rng)
	}
}

const pageSize = 4096

// randomUsedPage returns a random non-empty page without its trailing zeros. Most pages are nearly
// all zeros, and corrupting that padding would test nothing.
func randomUsedPage(f *os.File, size int64, rng *rand.Rand) (offset int64, content []byte, err error) {
	page := make([]byte, pageSize)
	for range 10_000 {
		offset = rng.Int64N(size/pageSize) * pageSize
		if _, err := f.ReadAt(page, offset); err != nil {
			return 0, nil, err
		}
		content = bytes.TrimRight(page, "\x00")
		if len(content) > 64 {
			return offset, content, nil
		}
	}
	return 0, nil, errors.New("found no non-empty page in the file")
}

func flipBit(f *os.File, size int64, rng *rand.Rand) error {
	offset, content, err := randomUsedPage(f, size, rng)
	if err != nil {
		return err
	}
	content[rng.IntN(len(content))] ^= 1 << rng.IntN(8)
	_, err = f.WriteAt(content, offset)
	return err
}

// tearPage simulates a torn write by zeroing the second half of a page's content.
func tearPage(f *os.File, size int64, rng *rand.Rand) error {
	offset, content, err := randomUsedPage(f, size, rng)
	if err != nil {
		return err
	}
	clear(content[len(content)/2:])
	_, err = f.WriteAt(content, offset)
	return err
}

func truncateFile(f *os.File, size int64, rng *rand.Rand) error {
	offset, _, err := randomUsedPage(f, size, rng)
	if err != nil {
		return err
	}
	return f.Truncate(offset)
}

// corruptSnapshot truncates a file of a node's newest snapshot or flips one of its bits. The node
// must refuse to start.
func corruptSnapshot(r *round) (func() error, error) {
	i := len(r.cluster.Nodes) - 1 // the last node takes frequent snapshots; see logArgs
	n := r.node(i)
	hasSnapshot := func() bool { newest, _ := snapshot.Newest(n.Dir); return newest != "" }
	if !waitFor(recoveryTimeout, hasSnapshot) {
		return nil, fmt.Errorf("%s has no snapshot after %v", n.Name, recoveryTimeout)
	}
	n.Kill()
	r.archiveLog(i)
	newest, _ := snapshot.Newest(n.Dir)
	files, err := os.ReadDir(newest)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(newest, files[r.rng.IntN(len(files))].Name())
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if at := r.rng.IntN(len(content)); r.rng.IntN(2) == 0 {
		content = content[:at]
	} else {
		content[at] ^= 1 << r.rng.IntN(8)
	}
	return func() error { return r.mustNotStart(i) }, os.WriteFile(path, content, 0o600)
}

// wipeData deletes a node's data. The old member is removed and the node joins with a new ID.
func wipeData(r *round) (func() error, error) {
	i := r.shuffledNodes()[0]
	r.node(i).Kill()
	r.archiveLog(i)
	return func() error { return r.replace(i) }, nil
}
