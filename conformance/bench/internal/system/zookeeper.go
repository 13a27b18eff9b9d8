package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
)

// zookeeperClassPath lists Debian's jars.
const zookeeperClassPath = "/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar"

// The limits on connections and outstanding requests are raised so that no load is throttled.
const zookeeperConfig = `tickTime=%d
initLimit=50
syncLimit=5
maxSessionTimeout=60000
dataDir=%s
clientPort=%d
clientPortAddress=127.0.0.1
clientPortListenBacklog=1024
maxClientCnxns=0
globalOutstandingLimit=10000
forceSync=yes
admin.enableServer=false
4lw.commands.whitelist=srvr
`

// ZooKeeper is three nodes and the lock recipe of go-zookeeper.
type ZooKeeper struct {
	Tick time.Duration // a fifth of the time in which followers notice a silent leader (default: 2s)

	servers
}

// Start implements System.
func (z *ZooKeeper) Start(ctx context.Context, dir string) error {
	port, err := proc.FreePorts(3 * replicas)
	if err != nil {
		return err
	}
	for i := range replicas {
		data := filepath.Join(dir, nodeName(i))
		config := fmt.Appendf(nil, zookeeperConfig, cmp.Or(z.Tick, 2*time.Second).Milliseconds(), data, port+i)
		for j := range replicas {
			config = fmt.Appendf(config, "server.%d=127.0.0.1:%d:%d\n", j+1, port+replicas+j, port+2*replicas+j)
		}
		if err := errors.Join(os.Mkdir(data, 0o700), os.WriteFile(data+".cfg", config, 0o600),
			os.WriteFile(filepath.Join(data, "myid"), fmt.Appendln(nil, i+1), 0o600)); err != nil {
			return err
		}
		z.add(dir, proc.Address(port+i), proc.Command{Path: "java", Args: []string{
			"-Xms1g", "-Xmx1g", "-XX:+UseParallelGC", "-XX:-UsePerfData", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
			"-cp", zookeeperClassPath, "org.apache.zookeeper.server.quorum.QuorumPeerMain", data + ".cfg"}})
	}
	return z.launch(ctx, z.Leader)
}

// Leader implements System.
func (z *ZooKeeper) Leader(ctx context.Context) (int, error) {
	return z.findLeader(func(address string) (bool, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
		if err != nil {
			return false, err
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(pollTimeout))
		fmt.Fprint(conn, "srvr")
		response, err := io.ReadAll(conn)
		status := string(response)
		if !strings.Contains(status, "Mode: ") {
			return false, errors.Join(fmt.Errorf("%s responded with %q", address, status), err)
		}
		z.product, z.version = "ZooKeeper", versionPattern.FindString(status)
		return strings.Contains(status, "Mode: leader"), nil
	})
}

// eagerHost reconnects every 10 ms. The library's own provider pauses for a second, which would count
// as failover time.
type eagerHost struct {
	ctx     context.Context
	address string
}

func (eagerHost) Init([]string) error { return nil }
func (eagerHost) Len() int            { return 1 }
func (eagerHost) Connected()          {}

func (h eagerHost) Next() (server string, pause bool) {
	time.Sleep(10 * time.Millisecond)
	return h.address, h.ctx.Err() != nil // The library notices Close only during a pause.
}

// Connect implements System.
func (z *ZooKeeper) Connect(ctx context.Context, node, callers int) (Client, error) {
	conn, _, err := zk.Connect(z.addresses, sessionTTL,
		zk.WithHostProvider(eagerHost{ctx, z.addresses[node]}), zk.WithLogger(log.New(io.Discard, "", 0)))
	if err != nil {
		return Client{}, err
	}
	context.AfterFunc(ctx, conn.Close) // The library's calls take no context.
	if _, _, err := conn.Exists("/"); err != nil {
		conn.Close()
		return Client{}, err
	}
	acl := zk.WorldACL(zk.PermAll)
	acquire := func(_ context.Context, name string) (load.Release, error) {
		lock := zk.NewLock(conn, "/"+name, acl)
		return func(context.Context) error { return lock.Unlock() }, lock.Lock()
	}
	return Client{Callers: slices.Repeat([]load.Acquire{acquire}, callers), Close: conn.Close}, nil
}
