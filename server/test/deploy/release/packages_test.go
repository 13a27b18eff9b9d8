package release

import (
	"runtime"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/test/deploy/sandbox"
)

// packageManager holds the commands for one format. Reinstalling runs the scripts of an upgrade.
type packageManager struct{ format, install, reinstall, remove string }

// The test system is Debian, so its RPM database is empty and cannot satisfy dependencies.
var packageManagers = []packageManager{
	{"deb", "dpkg --add-architecture $ARCH; dpkg -i /package", "dpkg -i /package", "dpkg --purge holdfast:$ARCH"},
	{"rpm", "rpm -i --nodeps --ignorearch /package", "rpm --reinstall --nodeps /package", "rpm -e holdfast"},
}

// machine is a clean Debian system in a container, with systemd as its first process.
type machine struct {
	sandbox.Shell
	root    string
	network sandbox.Network
}

func boot(t *testing.T, pkg, arch string) machine {
	t.Helper()
	m := machine{root: t.TempDir(), network: sandbox.NewNetwork(t)}
	host.Run(t, "tar", "--numeric-owner", "-C", m.root, "-xf", sandbox.Repository(t, ".cache/debian-root.tar"))
	m.Shell = sandbox.Start(t, sandbox.Spec{
		Root: m.root, Network: m.network,
		Args: []string{"/lib/systemd/systemd", "--unit=multi-user.target"},
		Env:  []string{"container=runc", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LANG=C.UTF-8", "ARCH=" + arch},
		// Without CAP_SYS_ADMIN, systemd would silently skip the unit's file system restrictions.
		Capabilities: strings.Fields(`CAP_CHOWN CAP_DAC_OVERRIDE CAP_FOWNER CAP_FSETID CAP_KILL CAP_MKNOD CAP_SETGID
			CAP_SETPCAP CAP_SETUID CAP_SYS_ADMIN CAP_SYS_CHROOT CAP_SYS_PTRACE`),
		Mounts: []sandbox.Mount{
			{Destination: "/run", Type: "tmpfs", Source: "tmpfs", Options: []string{"mode=755"}},
			sandbox.Bind(pkg, "/package", true),
		},
	}).Shell
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(m.Try("journalctl", "--lines=40"))
		}
	})
	m.Await(t, "active", "systemctl", "is-active", "multi-user.target")
	return m
}

func (m machine) property(t *testing.T, name string) string {
	t.Helper()
	return m.Run(t, "systemctl", "show", "holdfast", "--value", "--property", name)
}

func TestPackages(t *testing.T) {
	for _, manager := range packageManagers {
		for _, arch := range architectures {
			t.Run(manager.format+"_"+arch, func(t *testing.T) {
				t.Parallel()
				m := boot(t, artifact(t, "holdfast_VERSION_linux_"+arch+"."+manager.format), arch)
				m.Script(t, manager.install)
				m.Script(t, `
					[[ $(systemctl is-active holdfast) == inactive && $(systemctl is-enabled holdfast) == disabled ]]
					[[ $(stat -c %U:%G:%a /etc/holdfast/holdfast.yaml) == root:holdfast:640 ]]
					[[ $(stat -c %U:%G:%a /var/lib/holdfast) == holdfast:holdfast:700 ]]
					ls /usr/share/{licenses/holdfast/{LICENSE,THIRD_PARTY_NOTICES},zsh/*/_holdfast,fish/*/holdfast.fish}`)
				if arch != runtime.GOARCH {
					sandbox.UseBinary(t, m.root+"/usr/bin/holdfast", arch)
					m.Script(t, manager.remove)
					return
				}
				checkManualsAndCompletion(t, m)
				checkServiceLifecycle(t, m, manager)
				checkExampleCluster(t, m)
			})
		}
	}
}

func checkManualsAndCompletion(t *testing.T, m machine) {
	man := m.With("env", "MANWIDTH=1000", "man")
	man.Expect(t, "75  lock not acquired", "holdfast")
	man.Expect(t, "* matches within one segment or label (default: holdfast://node/*)", "holdfast-server")
	m.Expect(t, "status", "bash", "-c", `
		. /usr/share/bash-completion/bash_completion; __load_completion holdfast
		COMP_LINE='holdfast cluster st'; COMP_POINT=${#COMP_LINE} COMP_WORDS=($COMP_LINE) COMP_CWORD=2
		__start_holdfast; echo "${COMPREPLY[@]}"`)
}

// checkServiceLifecycle holds one lock across a crash, an upgrade, and removal of the package.
func checkServiceLifecycle(t *testing.T, m machine, manager packageManager) {
	holdfast := m.With("holdfast")
	awaitReady := func() { m.network.Curl().Await(t, "", "http://127.0.0.1:7482/readyz") }

	// The default configuration must not make each machine a cluster of its own.
	m.Run(t, "systemctl", "start", "holdfast")
	m.Await(t, "does not belong to a cluster yet", "journalctl", "--unit=holdfast")

	m.Script(t, `echo 'bootstrap: true' >> /etc/holdfast/holdfast.yaml; systemctl enable --now holdfast`)
	awaitReady()
	sandbox.EndGrace(t, holdfast)
	sandbox.Acquire(t, holdfast, "job")
	checkHardening(t, m)

	// SIGTERM ends the process with status 0, as removal from the cluster does.
	for _, signal := range []string{"KILL", "TERM"} {
		pid := m.property(t, "MainPID")
		m.Script(t, "kill -"+signal+" "+pid)
		m.Await(t, "", "test", "!", "-e", "/proc/"+pid)
		awaitReady()
		sandbox.ExpectHeld(t, holdfast, "job")
	}

	before := m.property(t, "MainPID")
	m.Script(t, manager.reinstall+"; grep '^bootstrap: true' /etc/holdfast/holdfast.yaml; systemctl is-enabled holdfast")
	if after := m.property(t, "MainPID"); after != before {
		t.Errorf("an upgrade changed the process from %s to %s", before, after)
	}

	m.Script(t, manager.remove+"; [[ ! -e /proc/"+before+" && ! -e /usr/bin/holdfast && ! -L /etc/systemd/system/multi-user.target.wants/holdfast.service ]]")
	m.Script(t, manager.install+"; systemctl start holdfast")
	awaitReady()
	sandbox.ExpectHeld(t, holdfast, "job")
	m.Run(t, "systemctl", "stop", "holdfast")
	if result := m.property(t, "Result"); result != "success" {
		t.Errorf("the service stopped with result %q, want success", result)
	}
}

func checkHardening(t *testing.T, m machine) {
	pid := m.property(t, "MainPID")
	for _, want := range []string{"Uid:\t" + m.Run(t, "id", "-u", "holdfast"), "CapBnd:\t0000000000000000", "NoNewPrivs:\t1", "Seccomp:\t2"} {
		m.Expect(t, want, "cat", "/proc/"+pid+"/status")
	}
	m.Refuse(t, "Read-only file system", "nsenter", "--mount", "--target", pid, "touch", "/var/lib/probe")
	m.Script(t, `out=$(systemd-analyze verify holdfast.service 2>&1); [[ -z $out ]]`)
	t.Log(m.Script(t, "systemd-analyze security --threshold=20 holdfast.service | tail -1"))
	// This metric disappears if the unit hides too much of /proc.
	m.network.Curl().Expect(t, "process_start_time_seconds", "http://127.0.0.1:7482/metrics")
}

// checkExampleCluster uncomments the example configuration, and runs the service as one of three
// secured nodes. The other two are transient units.
func checkExampleCluster(t *testing.T, m machine) {
	m.Script(t, `
		rm -r /var/lib/holdfast; cd /etc/holdfast
		sed -i -e 's/^#\([a-z]\)/\1/' -e 's/10\.0\.0\./127.0.0./g' holdfast.yaml
		printf 'HOLDFAST_LISTEN=127.0.0.1\nHOLDFAST_TIMING=wan\n' > holdfast.env
		holdfast cert ca --ca-dir /root/ca
		holdfast cert node n --ca-dir /root/ca --out tls --host 127.0.0.1,127.0.0.2,127.0.0.3
		holdfast auth generate-admin-token admin.token
		holdfast encryption keygen encryption.key
		chown -R holdfast: tls admin.token encryption.key
		runuser -u holdfast -- holdfast config check holdfast.yaml
		systemctl start holdfast
		for n in 2 3; do
			systemd-run holdfast server --config $PWD/holdfast.yaml --timing wan \
				--name n$n --dir /root/n$n --listen 127.0.0.$n --advertise 127.0.0.$n
		done`)
	m.network.Curl().Await(t, "", "--cacert", m.root+"/etc/holdfast/tls/ca.crt", "https://127.0.0.1:7482/readyz")
	holdfast := m.With("holdfast", "--endpoints=https://127.0.0.1:7480", "--cacert=/etc/holdfast/tls/ca.crt")
	holdfast.Refuse(t, "exit status 77", "acquire", "job", "--timeout=2m")
	admin := holdfast.With("--auth-token-file=/etc/holdfast/admin.token")
	sandbox.EndGrace(t, admin)
	sandbox.Acquire(t, admin, "job")
}
