package sandbox

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Network is a network namespace that starts with only a loopback interface. Its shell runs this
// machine's programs in the namespace.
type Network struct {
	Shell
	path string
}

func uniqueName() string { return "holdfast-test-" + rand.Text()[:10] }

// NewNetwork creates a network that is deleted when the test ends.
func NewNetwork(t *testing.T) Network {
	t.Helper()
	name, ip := uniqueName(), Shell{"ip"}
	ip.Run(t, "netns", "add", name)
	t.Cleanup(func() { ip.Run(t, "netns", "delete", name) })
	ip.Run(t, "-n", name, "link", "set", "lo", "up")
	path := "/run/netns/" + name
	return Network{Shell: Shell{"nsenter", "--net=" + path}, path: path}
}

// Connect links two networks, and gives each end an IPv4 address. The addresses must be in the same /24.
func (n Network) Connect(t *testing.T, address string, other Network, otherAddress string) {
	t.Helper()
	n.Run(t, "ip", "link", "add", "eth0", "type", "veth", "peer", "name", "eth0", "netns", filepath.Base(other.path))
	const configure = "ip address add %s/24 dev eth0; ip link set eth0 up"
	n.Script(t, fmt.Sprintf(configure, address))
	other.Script(t, fmt.Sprintf(configure, otherAddress))
}

// Curl returns a shell whose commands are arguments of curl.
func (n Network) Curl() Shell {
	return n.With("curl", "--silent", "--show-error", "--fail-with-body", "--noproxy", "*", "--max-time", "60")
}

// Mount is a mount in the OCI runtime specification.
type Mount struct {
	Destination string   `json:"destination"`
	Type        string   `json:"type"`
	Source      string   `json:"source"`
	Options     []string `json:"options,omitempty"`
}

// Bind returns a bind mount.
func Bind(source, destination string, readOnly bool) Mount {
	m := Mount{Destination: destination, Type: "bind", Source: source, Options: []string{"bind"}}
	if readOnly {
		m.Options = append(m.Options, "ro")
	}
	return m
}

// Spec describes a container.
type Spec struct {
	Root            string
	ReadOnly        bool
	Network         Network
	Args, Env       []string
	UID, GID        int
	Capabilities    []string
	NoNewPrivileges bool
	Mounts          []Mount
}

// Container is a running container. Its shell runs commands inside it.
type Container struct {
	Shell
	runc Shell
	id   string
	done <-chan error
}

// Start starts a container, which is killed when the test ends.
func Start(t *testing.T, s Spec) *Container {
	t.Helper()
	type object = map[string]any
	config, err := json.Marshal(object{
		"ociVersion": "1.0.2",
		"root":       object{"path": s.Root, "readonly": s.ReadOnly},
		"process": object{
			"args": s.Args, "env": s.Env, "cwd": "/", "user": object{"uid": s.UID, "gid": s.GID},
			"capabilities":    object{"bounding": s.Capabilities, "permitted": s.Capabilities, "effective": s.Capabilities},
			"noNewPrivileges": s.NoNewPrivileges,
		},
		"mounts": append([]Mount{
			{"/proc", "proc", "proc", nil},
			{"/dev", "tmpfs", "tmpfs", []string{"mode=755"}},
			{"/dev/pts", "devpts", "devpts", []string{"newinstance", "ptmxmode=0666"}},
			{"/sys", "sysfs", "sysfs", []string{"ro"}},
			{"/sys/fs/cgroup", "cgroup", "cgroup", nil},
		}, s.Mounts...),
		"linux": object{
			"namespaces": []object{
				{"type": "pid"}, {"type": "mount"}, {"type": "ipc"}, {"type": "uts"}, {"type": "cgroup"},
				{"type": "network", "path": s.Network.path},
			},
			"resources":     object{"devices": []object{{"allow": false, "access": "rwm"}}},
			"readonlyPaths": []string{"/proc/sys", "/proc/sysrq-trigger"},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	bundle := t.TempDir()
	if err := os.WriteFile(filepath.Join(bundle, "config.json"), config, 0o600); err != nil {
		t.Fatal(err)
	}
	c := &Container{runc: Shell{"runc", "--root", filepath.Join(bundle, "state")}, id: uniqueName()}
	c.Shell = c.runc.With("exec", c.id)
	c.done = c.runc.Start(t, "run", "--keep", "--bundle", bundle, c.id)
	t.Cleanup(func() { c.runc.Run(t, "delete", "--force", c.id) })
	// The loop ends when the container runs or runc exits.
	for {
		var state struct{ Status string }
		out, err := c.runc.Try("state", c.id)
		if err == nil && json.Unmarshal([]byte(out), &state) == nil && state.Status == "running" {
			return c
		}
		select {
		case err := <-c.done:
			t.Fatalf("%q exited at startup: %v", s.Args, err)
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// Stop sends a signal, such as TERM, and returns the result of the container's process.
func (c *Container) Stop(t *testing.T, signal string) error {
	t.Helper()
	c.runc.Run(t, "kill", c.id, signal)
	select {
	case err := <-c.done:
		return err
	case <-time.After(time.Minute):
		t.Fatalf("the container is still running a minute after SIG%s", signal)
		return nil
	}
}
