package dev.holdfast.bench;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.locks.InterProcessLock;
import org.apache.curator.framework.recipes.locks.InterProcessMultiLock;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreV2;
import org.apache.curator.retry.RetryOneTime;
import org.apache.zookeeper.AddWatchMode;
import org.apache.zookeeper.Watcher.Event.EventType;

/** Curator's recipes on ZooKeeper. */
final class CuratorClient implements Client {
  private final CuratorFramework curator;
  /** Only the same object re-enters a mutex. */
  private final Map<String, InterProcessMutex> reentrant = new ConcurrentHashMap<>();

  CuratorClient(String address) {
    // Without ensemble tracking, the client stays at the leader.
    curator = CuratorFrameworkFactory.builder()
        .connectString(address).ensembleTracker(false).retryPolicy(new RetryOneTime(100)).build();
    curator.start();
  }

  @Override
  public Action acquire(Request request, String name) throws Exception {
    String path = "/" + name;
    return switch (request.operation()) {
      case "reentry" -> acquire(reentrant.computeIfAbsent(path, p -> new InterProcessMutex(curator, p)));
      case "shared" -> acquire(new InterProcessReadWriteLock(curator, path).readLock());
      case "multi" -> acquire(
          new InterProcessMultiLock(curator, request.children().stream().map(child -> "/" + child).toList()));
      case "semaphore" -> new InterProcessSemaphoreV2(curator, path, Request.PERMITS).acquire()::close;
      case "election" -> {
        LeaderLatch latch = new LeaderLatch(curator, path, "candidate");
        latch.start();
        latch.await();
        yield latch::close;
      }
      default -> acquire(new InterProcessMutex(curator, path));
    };
  }

  private static Action acquire(InterProcessLock lock) throws Exception {
    lock.acquire();
    return lock::release;
  }

  @Override
  public Watcher watch(String name) throws Exception {
    Semaphore grants = new Semaphore(0);
    org.apache.zookeeper.Watcher watcher = event -> {
      if (event.getType() == EventType.NodeCreated && event.getPath().contains("-lock-")) {
        grants.release();
      }
    };
    curator.watchers().add().withMode(AddWatchMode.PERSISTENT_RECURSIVE).usingWatcher(watcher).forPath("/" + name);
    return new Watcher(grants::acquire, () -> curator.watchers().remove(watcher).forPath("/" + name));
  }

  @Override
  public long count(String prefix) throws Exception {
    return curator.getChildren().forPath("/" + prefix).size();
  }

  @Override
  public void close() {
    curator.close();
  }
}
