// Command contender takes a lock with redsync or bsm/redislock, over and over, for test_redis_proxy.py.
//
// Usage: contender redsync|redislock ADDRESS NAME TTL_MS. It prints a line when it holds the lock, and releases
// the lock when it has read one.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

const pollInterval = 20 * time.Millisecond

func main() {
	library, client, name := os.Args[1], redis.NewClient(&redis.Options{Addr: os.Args[2]}), os.Args[3]
	ttl, err := time.ParseDuration(os.Args[4] + "ms")
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	acquire := map[string]func() (release func() error, _ error){
		"redsync": func() (func() error, error) {
			mutex := redsync.New(goredis.NewPool(client)).NewMutex(name, redsync.WithExpiry(ttl), redsync.WithTries(1))
			return func() error { _, err := mutex.Unlock(); return err }, mutex.Lock()
		},
		"redislock": func() (func() error, error) {
			lock, err := redislock.Obtain(ctx, client, name, ttl, nil)
			return func() error { return lock.Release(ctx) }, err
		},
	}[library]
	for input := bufio.NewScanner(os.Stdin); ; time.Sleep(pollInterval) {
		release, err := acquire()
		if err != nil {
			continue
		}
		fmt.Println("held")
		if !input.Scan() {
			return
		}
		if err := release(); err != nil {
			log.Print(library, ": ", err)
		}
	}
}
