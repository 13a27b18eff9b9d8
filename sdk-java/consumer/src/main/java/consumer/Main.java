package consumer;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.HoldfastLock;
import dev.holdfast.errors.WaitLimitException;
import dev.holdfast.testing.Server;
import java.time.Duration;
import java.util.concurrent.locks.Lock;

/** A smoke test of the packaged client, run by check-package.sh. */
public final class Main {
  private Main() {}

  public static void main(String[] args) throws Exception {
    try (Server server = Server.start(); HoldfastClient client = Holdfast.connect(server.url())) {
      try (Handle handle = client.lock("consumer").acquire()) {
        handle.check();
        HoldfastLock background = client.lock("consumer").with(AcquireOptions.defaults().transferable());
        background.acquireAsync(Duration.ofMillis(10)).handle((h, e) -> {
          if (!(e instanceof WaitLimitException)) {
            throw new IllegalStateException("expected the lock to be held", e);
          }
          return null;
        }).join();
      }
      Lock lock = client.lock("consumer").asLock();
      lock.lock();
      lock.unlock();
    }
    Module mine = HoldfastClient.class.getModule();
    System.out.println("works " + (mine.isNamed() ? "as module " + mine.getName() : "on the class path"));
    if (mine.isNamed() && mine.isExported("dev.holdfast.internal.api", Main.class.getModule())) {
      throw new IllegalStateException("an internal package is exported");
    }
  }
}
