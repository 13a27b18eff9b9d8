package system

import (
	"context"
	"crypto/rand"
	"errors"
	"strconv"
	"time"

	"github.com/redis/rueidis"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
)

const (
	redisPollInterval = time.Millisecond
	redisKeyTTL       = time.Hour // outlasts any measurement, because nothing renews the keys
)

var redisUnlock = rueidis.NewLuaScript(`if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end return 0`)

// Redis is one unreplicated node and rueidis, which pipelines the commands of concurrent callers.
type Redis struct {
	Fsync bool // sync the append-only file before each reply; otherwise nothing is written to disk

	servers
}

// Start implements System.
func (r *Redis) Start(ctx context.Context, dir string) error {
	version, err := Output(ctx, nil, "redis-server", "--version")
	if err != nil {
		return err
	}
	r.product, r.version = "Redis", versionPattern.FindString(version)
	port, err := proc.FreePorts(1)
	if err != nil {
		return err
	}
	args := []string{"--bind", "127.0.0.1", "--port", strconv.Itoa(port), "--dir", dir, "--save", ""}
	if r.Fsync {
		args = append(args, "--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0")
	}
	r.add(dir, proc.Address(port), proc.Command{Path: "redis-server", Args: args})
	return r.launch(ctx, r.Leader)
}

// Leader implements System.
func (r *Redis) Leader(ctx context.Context) (int, error) {
	client, err := r.Connect(ctx, 0, 1)
	if err == nil {
		client.Close()
	}
	return 0, err
}

// Connect implements System.
func (r *Redis) Connect(ctx context.Context, _, callers int) (Client, error) {
	// A single connection gives the longest pipelines.
	option := rueidis.ClientOption{InitAddress: r.addresses, ForceSingleClient: true, DisableCache: true, PipelineMultiplex: -1}
	if callers == 1 {
		// The defaults would take over 1 MiB for each of a thousand clients.
		option.ReadBufferEachConn, option.WriteBufferEachConn, option.RingScaleEachConn = 4096, 4096, 4
	}
	c, err := rueidis.NewClient(option)
	if err != nil {
		return Client{}, err
	}
	// rueidis is faster with a context that cannot be canceled, so closing the client ends the calls.
	context.AfterFunc(ctx, c.Close)
	client := Client{Close: c.Close}
	for range callers {
		owner := rand.Text()
		client.Callers = append(client.Callers, func(_ context.Context, name string) (load.Release, error) {
			return redisAcquire(c, name, owner)
		})
	}
	return client, nil
}

func redisAcquire(c rueidis.Client, name, owner string) (load.Release, error) {
	ctx := context.Background()
	release := func(context.Context) error {
		deleted, err := redisUnlock.Exec(ctx, c, []string{name}, []string{owner}).AsInt64()
		if err == nil && deleted == 0 {
			return errors.New("the lock was lost")
		}
		return err
	}
	for {
		err := c.Do(ctx, c.B().Set().Key(name).Value(owner).Nx().Ex(redisKeyTTL).Build()).Error()
		if !rueidis.IsRedisNil(err) {
			return release, err
		}
		time.Sleep(redisPollInterval)
	}
}
