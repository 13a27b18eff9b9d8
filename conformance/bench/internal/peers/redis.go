package peers

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	client "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

const (
	redisName  = "Redis"
	redisRetry = time.Millisecond // polling interval for a held lock
)

// redis runs a single unreplicated server and locks with SET NX, without pipelining.
type redis struct {
	fsync   bool
	version string
	address string
}

func (r *redis) describe() results.Peer {
	p := results.Peer{Name: redisName, Version: r.version, Durability: "none (memory only)"}
	if r.fsync {
		p.Name, p.Durability = redisName+", fsync", "fsync on one node (appendfsync always)"
	}
	return p
}

func (r *redis) start(ctx context.Context, s *environment) error {
	binary, err := exec.LookPath("redis-server")
	if err != nil {
		return fmt.Errorf("%w (hint: conformance/bench/install-peers.sh)", err)
	}
	r.version = packageVersion(ctx, "redis-server")
	port, err := proc.FreePorts(1)
	if err != nil {
		return err
	}
	r.address = proc.Address(port)
	args := []string{"--bind", "127.0.0.1", "--port", strconv.Itoa(port), "--dir", s.dir, "--save", "", "--daemonize", "no",
		"--appendonly", "no"}
	if r.fsync {
		args = append(args[:len(args)-1], "yes", "--appendfsync", "always")
	}
	if _, err := s.group.Start(proc.Command{
		Name: "redis", Path: binary, Args: args, LogFile: filepath.Join(s.dir, "redis.log")}); err != nil {
		return err
	}
	c := r.client(1)
	defer func() { _ = c.Close() }()
	for {
		err := c.Ping(ctx).Err()
		if err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(redisRetry)
	}
}

func (r *redis) client(callers int) *client.Client {
	return client.NewClient(&client.Options{Addr: r.address, PoolSize: callers, MaxActiveConns: callers, MaxRetries: -1,
		PoolTimeout: drainTimeout, DisableIdentity: true, Protocol: 2,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}})
}

// unlockScript deletes the key only if the caller still owns it.
var unlockScript = client.NewScript(`if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end return 0`)

func (r *redis) connect(_ context.Context, callers int, contended bool, prefix string) (lockFunc, func(), error) {
	c := r.client(callers)
	names := make([]string, callers)
	for i := range names {
		names[i] = lockName(prefix, i, contended)
	}
	return func(ctx context.Context, caller int) (func(context.Context) error, error) {
		value := strconv.Itoa(caller)
		for {
			ok, err := c.SetNX(ctx, names[caller], value, ttlSeconds*time.Second).Result()
			if err != nil {
				return nil, err
			}
			if ok {
				break
			}
			select {
			case <-ctx.Done():
				return nil, ctx.Err()
			case <-time.After(redisRetry):
			}
		}
		return func(ctx context.Context) error {
			deleted, err := unlockScript.Run(ctx, c, []string{names[caller]}, value).Int()
			if err == nil && deleted == 0 {
				err = errors.New("the lock was lost")
			}
			return err
		}, nil
	}, func() { _ = c.Close() }, nil
}
