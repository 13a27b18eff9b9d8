package dev.holdfast.bench;

import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.config.Config;

/** Redisson's lock on one Redis node, with the default settings. Its waiters are woken by pub/sub. */
final class RedissonClient implements Client {
  private final org.redisson.api.RedissonClient client;

  RedissonClient(String address) {
    Config config = new Config();
    config.useSingleServer().setAddress("redis://" + address);
    this.client = Redisson.create(config);
  }

  @Override
  public Action acquire(Request request, String name) {
    RLock lock = client.getLock(name);
    lock.lock();
    return lock::unlock;
  }

  @Override
  public void close() {
    client.shutdown();
  }
}
