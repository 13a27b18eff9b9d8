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

// places is where nodes run: each in a network namespace of its own, behind one bridge, with a file system
// of its own in a file, if the machine lets us; else all on 127.0.0.1, in directories.
type places struct {
	dir    string
	nodes  int
	id     int             // tells the names of this run from those of others
	cannot map[need]string // what the machine does not let us do, and why
	points *points         // of the servers; nil if they have none
}

// need is what a fault needs of the machine.
type need int

const (
	nothing    need = iota
	network         // namespaces
	shaper          // a queue in them that is too slow
	filter          // rules for packets in them
	disks           // file systems of our own
	tracer          // strace that may have calls of a node fail
	failpoints      // a server that has some
)

func (p *places) can(n need) bool { return p.cannot[n] == "" }

var errNotRoot = errors.New("not root")

// run runs a command of the system.
func run(words ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, words[0], words[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(words, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// newPlaces makes room for so many nodes, as well as the machine can, and finds out what else it can.
func newPlaces(dir string, nodes int, points *points) *places {
	p := &places{dir: dir, nodes: nodes, id: os.Getpid() % 10_000, points: points, cannot: map[need]string{}}
	try := func(n need, f func() error) {
		if err := f(); err != nil {
			p.cannot[n] = err.Error()
		}
	}
	try(network, p.makeNetwork)
	if !p.can(network) {
		p.removeNetwork()
		p.cannot[shaper], p.cannot[filter] = p.cannot[network], p.cannot[network]
	} else {
		try(shaper, func() error { return tryOut(p.slow(0, "1mbit")) })
		try(filter, func() error { return errors.Join(tryOut(p.rule(0, losing(1))), tryOut(p.rule(0, resetting()))) })
	}
	try(disks, p.makeDisks)
	p.removeDisks()
	try(tracer, tryTracing)
	if points == nil {
		p.cannot[failpoints] = "the server was built without failpoints; see make chaos-failpoints"
	}
	return p
}

// tryOut ends at once what could be begun.
func tryOut(undo func() error, err error) error {
	if err != nil {
		return err
	}
	return undo()
}

func (p *places) space(i int) string { return fmt.Sprintf("hf%d-%d", p.id, i) }
func (p *places) link(i int) string  { return fmt.Sprintf("hf%dv%d", p.id, i) }
func (p *places) bridge() string     { return fmt.Sprintf("hf%db", p.id) }
func (p *places) subnet() string     { return fmt.Sprintf("10.%d.%d", 190+p.id/250%60, p.id%250) }
func (p *places) host(i int) string  { return fmt.Sprintf("%s.%d", p.subnet(), i+1) }
func (p *places) home() string       { return p.subnet() + ".254" }
func (p *places) mount(i int) string { return filepath.Join(p.dir, fmt.Sprintf("n%d", i+1)) }
func (p *places) image(i int) string {
	return filepath.Join(memory(), fmt.Sprintf("hf%d-%d.img", p.id, i))
}
func (p *places) within(i int) []string {
	return []string{"ip", "netns", "exec", p.space(i)}
}

// memory is a directory whose files are no slower than memory, if there is one with enough room: what is
// durable there is decided by what the file system above has written.
func memory() string {
	const dir, room = "/dev/shm", 1 << 30
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err == nil && s.Bavail*uint64(s.Bsize) > room {
		return dir
	}
	return os.TempDir()
}

func (p *places) makeNetwork() error {
	if os.Getuid() != 0 {
		return errNotRoot
	}
	steps := [][]string{
		{"ip", "link", "add", p.bridge(), "type", "bridge"},
		{"ip", "addr", "add", p.home() + "/24", "dev", p.bridge()},
		{"ip", "link", "set", p.bridge(), "up"},
	}
	for i := range p.nodes {
		steps = append(steps,
			[]string{"ip", "netns", "add", p.space(i)},
			[]string{"ip", "link", "add", p.link(i), "type", "veth", "peer", "name", "eth0", "netns", p.space(i)},
			[]string{"ip", "link", "set", p.link(i), "master", p.bridge(), "up"},
			[]string{"ip", "-n", p.space(i), "addr", "add", p.host(i) + "/24", "dev", "eth0"},
			[]string{"ip", "-n", p.space(i), "link", "set", "eth0", "up"},
			[]string{"ip", "-n", p.space(i), "link", "set", "lo", "up"})
	}
	for _, s := range steps {
		if err := run(s...); err != nil {
			return err
		}
	}
	return nil
}

func (p *places) removeNetwork() {
	for i := range p.nodes {
		_ = run("ip", "netns", "del", p.space(i))
	}
	_ = run("ip", "link", "del", p.bridge())
}

const diskBytes = 96 << 20

func (p *places) makeDisks() error {
	if os.Getuid() != 0 {
		return errNotRoot
	}
	for i := range p.nodes {
		if err := p.makeDisk(i); err != nil {
			return err
		}
	}
	return nil
}

func (p *places) removeDisks() {
	for i := range p.nodes {
		p.removeDisk(i)
	}
}

// makeDisk gives a node an empty file system.
func (p *places) makeDisk(i int) error {
	if err := os.MkdirAll(p.mount(i), 0o700); err != nil {
		return err
	}
	if err := run("truncate", "-s", fmt.Sprint(diskBytes), p.image(i)); err != nil {
		return err
	}
	if err := run("mkfs.ext4", "-q", "-F", p.image(i)); err != nil {
		return err
	}
	if err := run("mount", "-o", "loop", p.image(i), p.mount(i)); err != nil {
		return err
	}
	return os.Remove(filepath.Join(p.mount(i), "lost+found")) // a data directory begins empty
}

func (p *places) removeDisk(i int) {
	_ = run("umount", p.mount(i))
	_ = os.Remove(p.image(i))
}

// cutPower makes of a node's file system what a power cut leaves of it: what was written to the disk, and
// not what waited to be. Its process must stand still, and is killed before the old one is let go.
func (p *places) cutPower(i int, kill func()) error {
	left := p.image(i) + ".left"
	if err := run("cp", "--sparse=always", p.image(i), left); err != nil {
		return err
	}
	kill()
	if err := run("umount", p.mount(i)); err != nil {
		return err
	}
	if err := os.Rename(left, p.image(i)); err != nil {
		return err
	}
	return run("mount", "-o", "loop", p.image(i), p.mount(i))
}

// end takes everything away.
func (p *places) end() {
	if p.can(disks) {
		p.removeDisks()
	}
	if p.can(network) {
		p.removeNetwork()
	}
}
