package worker

import (
	"context"
	"errors"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/catalog"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
)

// etcdClient has one lease, which suffices because the callers of one client never contend.
type etcdClient struct{ session *concurrency.Session }

func newEtcdClient(ctx context.Context, endpoints []string) (client, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Context: ctx, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	session, err := concurrency.NewSession(c)
	return etcdClient{session}, err
}

func (c etcdClient) acquire(ctx context.Context, r request, name string) (context.Context, load.Release, error) {
	if r.operation == catalog.Election {
		election := concurrency.NewElection(c.session, name)
		return ctx, election.Resign, election.Campaign(ctx, "candidate")
	}
	mutex := concurrency.NewMutex(c.session, name)
	return ctx, mutex.Unlock, mutex.Lock(ctx)
}

func (c etcdClient) watch(ctx context.Context, name string) (func() error, error) {
	responses := c.session.Client().Watch(ctx, name+"/", clientv3.WithPrefix(), clientv3.WithFilterDelete(), clientv3.WithCreatedNotify())
	next := func() error {
		response, ok := <-responses
		if !ok {
			return errWatchEnded
		}
		return response.Err()
	}
	return next, next()
}

func (c etcdClient) count(ctx context.Context, prefix string) (int, error) {
	response, err := c.session.Client().Get(ctx, prefix+"/", clientv3.WithPrefix())
	if err != nil {
		return 0, err
	}
	return len(response.Kvs), nil
}

func (c etcdClient) close(context.Context) error {
	return errors.Join(c.session.Close(), c.session.Client().Close())
}
