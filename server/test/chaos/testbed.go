package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// testbed gives each node its own network namespace, attached to a shared bridge, and its own
// loop-mounted file system. Without the required privileges, nodes use 127.0.0.1 and ordinary
// directories.
type testbed struct {
	dir         string
	nodes       int
	id          int                   // distinguishes the device names of concurrent runs
	unsupported map[capability]string // the reason for each missing capability
	coverage    *failpointCoverage    // nil if the server was built without failpoints
}

// capability is a feature of the host that a fault requires.
type capability int

const (
	capNone       capability = iota
	capNetwork               // network namespaces
	capShaping               // traffic shaping with tc
	capFiltering             // packet filtering with iptables
	capDisks                 // loop-mounted file systems
	capStrace                // system call fault injection with strace
	capFailpoints            // a server built with the failpoints tag
	capClocks                // a server whose wall clock can be shifted
	capSecurity              // a secured, encrypted cluster
)

func (tb *testbed) supports(n capability) bool { return tb.unsupported[n] == "" }

var errNotRoot = errors.New("requires root")

// run executes a command with a 20s timeout. Its output is included in any error.
func run(args ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// newTestbed sets up the network for the given number of nodes and probes each capability.
func newTestbed(dir string, nodes int, coverage *failpointCoverage) *testbed {
	tb := &testbed{dir: dir, nodes: nodes, id: os.Getpid() % 10_000, coverage: coverage, unsupported: map[capability]string{}}
	probe := func(n capability, f func() error) {
		if err := f(); err != nil {
			tb.unsupported[n] = err.Error()
		}
	}
	probe(capNetwork, tb.makeNetwork)
	if !tb.supports(capNetwork) {
		tb.removeNetwork()
		tb.unsupported[capShaping], tb.unsupported[capFiltering] = tb.unsupported[capNetwork], tb.unsupported[capNetwork]
	} else {
		probe(capShaping, func() error { return undoNow(tb.limitRate(0, "1mbit")) })
		probe(capFiltering, func() error {
			return errors.Join(undoNow(tb.addRule(0, dropRule(1))), undoNow(tb.addRule(0, resetRule())))
		})
	}
	probe(capDisks, tb.makeDisks)
	tb.removeDisks()
	probe(capStrace, probeStrace)
	if coverage == nil {
		tb.unsupported[capFailpoints] = "the server was built without failpoints; see make chaos-failpoints"
	}
	return tb
}

// undoNow immediately reverts a fault that was injected to probe a capability.
func undoNow(undo func() error, err error) error {
	if err != nil {
		return err
	}
	return undo()
}

func (tb *testbed) netns(i int) string  { return fmt.Sprintf("hf%d-%d", tb.id, i) }
func (tb *testbed) link(i int) string   { return fmt.Sprintf("hf%dv%d", tb.id, i) }
func (tb *testbed) bridge() string      { return fmt.Sprintf("hf%db", tb.id) }
func (tb *testbed) subnet() string      { return fmt.Sprintf("10.%d.%d", 190+tb.id/250%60, tb.id%250) }
func (tb *testbed) nodeIP(i int) string { return fmt.Sprintf("%s.%d", tb.subnet(), i+1) }
func (tb *testbed) bridgeIP() string    { return tb.subnet() + ".254" }
func (tb *testbed) mount(i int) string  { return filepath.Join(tb.dir, fmt.Sprintf("n%d", i+1)) }
func (tb *testbed) image(i int) string {
	return filepath.Join(scratchDir(), fmt.Sprintf("hf%d-%d.img", tb.id, i))
}
func (tb *testbed) execPrefix(i int) []string {
	return []string{"ip", "netns", "exec", tb.netns(i)}
}

// scratchDir returns /dev/shm if it has over 1 GiB free, and otherwise the temporary directory. The
// host disk's durability is irrelevant because cutPower simulates power loss.
func scratchDir() string {
	const dir, minFree = "/dev/shm", 1 << 30
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err == nil && s.Bavail*uint64(s.Bsize) > minFree {
		return dir
	}
	return os.TempDir()
}

func (tb *testbed) makeNetwork() error {
	if os.Getuid() != 0 {
		return errNotRoot
	}
	steps := [][]string{
		{"ip", "link", "add", tb.bridge(), "type", "bridge"},
		{"ip", "addr", "add", tb.bridgeIP() + "/24", "dev", tb.bridge()},
		{"ip", "link", "set", tb.bridge(), "up"},
	}
	for i := range tb.nodes {
		steps = append(steps,
			[]string{"ip", "netns", "add", tb.netns(i)},
			[]string{"ip", "link", "add", tb.link(i), "type", "veth", "peer", "name", "eth0", "netns", tb.netns(i)},
			[]string{"ip", "link", "set", tb.link(i), "master", tb.bridge(), "up"},
			[]string{"ip", "-n", tb.netns(i), "addr", "add", tb.nodeIP(i) + "/24", "dev", "eth0"},
			[]string{"ip", "-n", tb.netns(i), "link", "set", "eth0", "up"},
			[]string{"ip", "-n", tb.netns(i), "link", "set", "lo", "up"})
	}
	for _, s := range steps {
		if err := run(s...); err != nil {
			return err
		}
	}
	return nil
}

func (tb *testbed) removeNetwork() {
	for i := range tb.nodes {
		_ = run("ip", "netns", "del", tb.netns(i))
	}
	_ = run("ip", "link", "del", tb.bridge())
}

const diskBytes = 96 << 20

func (tb *testbed) makeDisks() error {
	if os.Getuid() != 0 {
		return errNotRoot
	}
	for i := range tb.nodes {
		if err := tb.makeDisk(i); err != nil {
			return err
		}
	}
	return nil
}

func (tb *testbed) removeDisks() {
	for i := range tb.nodes {
		tb.removeDisk(i)
	}
}

// makeDisk creates and mounts an empty ext4 file system for node i.
func (tb *testbed) makeDisk(i int) error {
	if err := os.MkdirAll(tb.mount(i), 0o700); err != nil {
		return err
	}
	if err := run("truncate", "-s", fmt.Sprint(diskBytes), tb.image(i)); err != nil {
		return err
	}
	if err := run("mkfs.ext4", "-q", "-F", tb.image(i)); err != nil {
		return err
	}
	if err := run("mount", "-o", "loop", tb.image(i), tb.mount(i)); err != nil {
		return err
	}
	return os.Remove(filepath.Join(tb.mount(i), "lost+found")) // a new data directory must be empty
}

func (tb *testbed) removeDisk(i int) {
	_ = run("umount", tb.mount(i))
	_ = os.Remove(tb.image(i))
}

// cutPower simulates a power loss on node i, which must be paused. It copies the disk image while
// it is mounted, so the copy lacks unsynced writes. It then kills the node and mounts the copy.
func (tb *testbed) cutPower(i int, kill func()) error {
	crashImage := tb.image(i) + ".crashed"
	if err := run("cp", "--sparse=always", tb.image(i), crashImage); err != nil {
		return err
	}
	kill()
	if err := run("umount", tb.mount(i)); err != nil {
		return err
	}
	if err := os.Rename(crashImage, tb.image(i)); err != nil {
		return err
	}
	return run("mount", "-o", "loop", tb.image(i), tb.mount(i))
}

// close removes the file systems and network devices.
func (tb *testbed) close() {
	if tb.supports(capDisks) {
		tb.removeDisks()
	}
	if tb.supports(capNetwork) {
		tb.removeNetwork()
	}
}
