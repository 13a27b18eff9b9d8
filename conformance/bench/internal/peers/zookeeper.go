package peers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

const (
	zookeeperName = "ZooKeeper"
	zookeeperJar  = "/usr/share/java/zookeeper.jar"
	// zookeeperWarmUp allows for JIT compilation. On two cores, three JVMs reach half of their peak
	// throughput after a minute of load and the peak after 100 s.
	zookeeperWarmUp = 100 * time.Second
)

// zookeeper runs a three-node ensemble and locks with the go-zookeeper lock recipe.
type zookeeper struct {
	version string
	servers []string
}

func (z *zookeeper) describe() results.Peer {
	return results.Peer{Name: zookeeperName, Version: z.version, Durability: "fsync on a majority of 3 nodes"}
}

const zookeeperConfig = `tickTime=2000
initLimit=10
syncLimit=5
dataDir=%s
clientPort=%d
clientPortAddress=127.0.0.1
maxClientCnxns=0
forceSync=yes
admin.enableServer=false
4lw.commands.whitelist=ruok
autopurge.purgeInterval=1
server.1=127.0.0.1:%d:%d
server.2=127.0.0.1:%d:%d
server.3=127.0.0.1:%d:%d
`

const zookeeperLog = `log4j.rootLogger=WARN, CONSOLE
log4j.appender.CONSOLE=org.apache.log4j.ConsoleAppender
log4j.appender.CONSOLE.layout=org.apache.log4j.PatternLayout
log4j.appender.CONSOLE.layout.ConversionPattern=%d %-5p %c: %m%n
`

func (z *zookeeper) start(ctx context.Context, s *environment) error {
	if _, err := os.Stat(zookeeperJar); err != nil {
		return fmt.Errorf("%w (hint: conformance/bench/install-peers.sh)", err)
	}
	z.version = packageVersion(ctx, "zookeeper")
	port, err := proc.FreePorts(9)
	if err != nil {
		return err
	}
	for i := range 3 {
		name := fmt.Sprintf("zookeeper%d", i+1)
		dir := filepath.Join(s.dir, name)
		config := fmt.Sprintf(zookeeperConfig, filepath.Join(dir, "data"), port+i,
			port+3, port+6, port+4, port+7, port+5, port+8)
		err := errors.Join(os.MkdirAll(filepath.Join(dir, "data"), 0o700),
			os.WriteFile(filepath.Join(dir, "data", "myid"), fmt.Appendln(nil, i+1), 0o600),
			os.WriteFile(filepath.Join(dir, "zoo.cfg"), []byte(config), 0o600),
			os.WriteFile(filepath.Join(dir, "log4j.properties"), []byte(zookeeperLog), 0o600))
		if err != nil {
			return err
		}
		_, err = s.group.Start(proc.Command{
			Name: name, Path: "java", LogFile: filepath.Join(s.dir, name+".log"),
			Args: []string{"-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-cp",
				dir + ":" + zookeeperJar + ":/usr/share/java/slf4j-log4j12.jar:/usr/share/java/log4j-1.2.jar",
				"org.apache.zookeeper.server.quorum.QuorumPeerMain", filepath.Join(dir, "zoo.cfg")},
		})
		if err != nil {
			return err
		}
		z.servers = append(z.servers, proc.Address(port+i))
	}
	return z.warmUp(ctx, s)
}

// packageVersion returns the upstream version of an installed Debian package, or "" if unknown.
func packageVersion(ctx context.Context, name string) string {
	out, err := exec.CommandContext(ctx, "dpkg-query", "-W", "-f", "${Version}", name).Output()
	if err != nil {
		return ""
	}
	version, _, _ := strings.Cut(string(out), "-")
	if _, after, found := strings.Cut(version, ":"); found {
		version = after
	}
	return version
}

// warmUp runs unmeasured load until the JVMs have compiled their hot paths.
func (z *zookeeper) warmUp(ctx context.Context, s *environment) error {
	const callers = 1024
	acquire, closeAll, err := z.connect(ctx, callers, false, "bench-warm")
	if err != nil {
		return err
	}
	defer closeAll()
	d := time.Duration(float64(zookeeperWarmUp) * s.Scale)
	r := load.Run(ctx, callers, 0, max(d, 5*time.Second), func(ctx context.Context, caller int) (time.Duration, error) {
		unlock, err := acquire(ctx, caller)
		if err != nil {
			return 0, err
		}
		return 0, unlock(ctx)
	})
	if r.Completed == 0 {
		return errors.Join(errors.New("no acquire succeeded during warm-up"), r.Err)
	}
	return nil
}

// discardLogger silences the ZooKeeper client.
type discardLogger struct{}

func (discardLogger) Printf(string, ...any) {}

func (z *zookeeper) connect(ctx context.Context, callers int, contended bool, prefix string) (lockFunc, func(), error) {
	n := sharedClients(callers)
	if contended {
		n = callers
	}
	conns := make([]*zk.Conn, n)
	closeAll := func() {
		for _, c := range conns {
			if c != nil {
				c.Close()
			}
		}
	}
	for i := range conns {
		c, events, err := zk.Connect(z.servers, ttlSeconds*time.Second, zk.WithLogger(discardLogger{}), zk.WithLogInfo(false))
		if err != nil {
			return nil, closeAll, err
		}
		conns[i] = c
		if err := waitSession(ctx, events); err != nil {
			return nil, closeAll, err
		}
	}
	locks := make([]*zk.Lock, callers)
	for i := range locks {
		locks[i] = zk.NewLock(conns[i%n], "/"+lockName(prefix, i, contended), zk.WorldACL(zk.PermAll))
	}
	// zk.Lock cannot be canceled. At the end of a sample, the remaining waiters drain normally.
	return func(_ context.Context, caller int) (func(context.Context) error, error) {
		if err := locks[caller].Lock(); err != nil {
			return nil, err
		}
		return func(context.Context) error { return locks[caller].Unlock() }, nil
	}, closeAll, nil
}

func waitSession(ctx context.Context, events <-chan zk.Event) error {
	for {
		select {
		case e := <-events:
			if e.State == zk.StateHasSession {
				return nil
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
