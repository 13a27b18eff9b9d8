package system

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
)

const etcdBinary = ".bin/etcd"

// Etcd is three nodes and the official client's concurrency.Mutex.
type Etcd struct {
	// Secured enables TLS and a role. Clients authenticate with a certificate, which spares etcd both
	// password hashing and token verification.
	Secured bool

	servers
	clientTLS *tls.Config
	adminTLS  *tls.Config
}

// Start implements System.
func (e *Etcd) Start(ctx context.Context, dir string) error {
	port, err := proc.FreePorts(2 * replicas)
	if err != nil {
		return err
	}
	url := func(i int) string { return scheme(e.Secured) + proc.Address(port+i) }
	var members, tlsArgs []string
	for i := range replicas {
		members = append(members, nodeName(i)+"="+url(replicas+i))
	}
	if e.Secured {
		if tlsArgs, err = e.configureTLS(ctx, dir); err != nil {
			return err
		}
	}
	for i := range replicas {
		e.add(dir, url(i), proc.Command{
			Path: etcdBinary,
			Env:  []string{"GOGC=400"}, // Holdfast's default
			Args: append([]string{"--name", nodeName(i), "--data-dir", filepath.Join(dir, nodeName(i)), "--log-level", "error",
				"--listen-client-urls", url(i), "--advertise-client-urls", url(i),
				// Without a separate HTTP listener, etcd serves gRPC over TLS through the slower net/http.
				"--listen-client-http-urls", scheme(e.Secured) + proc.Address(0), "--enable-grpc-gateway=false",
				"--listen-peer-urls", url(replicas + i), "--initial-advertise-peer-urls", url(replicas + i),
				"--initial-cluster", strings.Join(members, ","),
				"--warning-apply-duration", "1m", "--warning-unary-request-duration", "1m"}, tlsArgs...),
		})
	}
	if err := e.launch(ctx, e.Leader); err != nil || !e.Secured {
		return err
	}
	return e.authorize(ctx)
}

// configureTLS creates the certificates and returns the nodes' flags.
func (e *Etcd) configureTLS(ctx context.Context, dir string) (args []string, err error) {
	c, err := newCredentials(ctx, dir)
	if err != nil {
		return nil, err
	}
	e.clientTLS, e.adminTLS = c.tlsConfig(), c.tlsConfig()
	for name, config := range map[string]*tls.Config{"client": e.clientTLS, "node": e.adminTLS} {
		cert, err := tls.LoadX509KeyPair(c.path(name+"/tls.crt"), c.path(name+"/tls.key"))
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{cert}
	}
	for _, flag := range []string{"--", "--peer-"} {
		args = append(args, flag+"cert-file", c.path("node/tls.crt"), flag+"key-file", c.path("node/tls.key"),
			flag+"trusted-ca-file", c.caFile(), flag+"client-cert-auth")
	}
	return args, nil
}

// authorize restricts the clients to Prefix, and verifies that etcd enforces this.
func (e *Etcd) authorize(ctx context.Context) error {
	c, err := newEtcdClient(ctx, e.addresses[0], e.clientTLS)
	if err != nil {
		return err
	}
	defer c.Close()
	check := func(_ any, failure error) { err = errors.Join(err, failure) }
	check(c.RoleAdd(ctx, "root"))
	check(c.RoleAdd(ctx, user))
	check(c.RoleGrantPermission(ctx, user, Prefix, clientv3.GetPrefixRangeEnd(Prefix), clientv3.PermissionType(clientv3.PermReadWrite)))
	for name, role := range map[string]string{"root": "root", "node": "root", user: user} {
		check(c.UserAddWithOptions(ctx, name, "", &clientv3.UserAddOptions{NoPassword: true}))
		check(c.UserGrantRole(ctx, name, role))
	}
	check(c.AuthEnable(ctx))
	if err != nil {
		return err
	}
	if _, err := c.Put(ctx, "forbidden", ""); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		return errors.Join(fmt.Errorf("etcd did not deny a write outside %s", Prefix), err)
	}
	return nil
}

func newEtcdClient(ctx context.Context, url string, config *tls.Config) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: []string{url}, TLS: config, Context: ctx, Logger: zap.NewNop()})
}

// Leader implements System.
func (e *Etcd) Leader(ctx context.Context) (int, error) {
	return e.findLeader(func(url string) (bool, error) {
		c, err := newEtcdClient(ctx, url, e.adminTLS)
		if err != nil {
			return false, err
		}
		defer c.Close()
		status, err := c.Status(ctx, url)
		if err != nil {
			return false, err
		}
		e.product, e.version = "etcd", status.Version
		return status.Leader == status.Header.MemberId, nil
	})
}

// Connect implements System. Each caller has its own lease, because mutexes that share one do not
// exclude each other, and because authorizing a write can take time for each key of its lease.
func (e *Etcd) Connect(ctx context.Context, node, callers int) (Client, error) {
	c, err := newEtcdClient(ctx, e.addresses[node], e.clientTLS)
	if err != nil {
		return Client{}, err
	}
	sessions := make([]*concurrency.Session, callers)
	if err := load.Each(callers, func(i int) (err error) {
		sessions[i], err = concurrency.NewSession(c, concurrency.WithTTL(int(sessionTTL.Seconds())))
		return err
	}); err != nil {
		return Client{}, errors.Join(err, c.Close())
	}
	client := Client{Close: func() {
		_ = load.Each(callers, func(i int) error { return sessions[i].Close() }) // On failure, the lease expires.
		_ = c.Close()
	}}
	for _, session := range sessions {
		client.Callers = append(client.Callers, func(ctx context.Context, name string) (load.Release, error) {
			mutex := concurrency.NewMutex(session, name)
			err := mutex.Lock(ctx)
			if errors.Is(err, rpctypes.ErrLeaseNotFound) || errors.Is(err, concurrency.ErrSessionExpired) {
				err = errors.Join(ErrSessionLost, err)
			}
			return mutex.Unlock, err
		})
	}
	client.Hold = func(ctx context.Context, name string) (<-chan struct{}, error) {
		return sessions[0].Done(), concurrency.NewMutex(sessions[0], name).Lock(ctx)
	}
	return client, nil
}
