import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.HoldfastLock;

/**
 * Locks parts of a name hierarchy. A lock on a name also covers its descendants.
 *
 * <p>Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480).
 */
public final class Hierarchy {
  private static final String[] ENDPOINTS =
      System.getenv().getOrDefault("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",");

  private Hierarchy() {}

  public static void main(String[] args) {
    try (HoldfastClient client = Holdfast.connect(ENDPOINTS);
        HoldfastClient other = Holdfast.connect(ENDPOINTS)) {
      // Acquire both files atomically.
      try (Handle files = client.lockAll("projects/7/a.txt", "projects/7/b.txt").acquire()) {
        System.out.println("locked two files in projects/7");

        expectHeld(other.lock("projects/7"));
        System.out.println("the file locks block a lock on projects/7");

        try (Handle sibling = other.lock("projects/70").acquire()) {
          System.out.println("the file locks do not block projects/70");
        }
      }

      try (Handle project = client.lock("projects/7").shared().acquire();
          Handle reader = other.lock("projects/7/a.txt").shared().acquire()) {
        expectHeld(other.lock("projects/7/a.txt"));
        System.out.println("a shared lock on projects/7 allows readers and blocks writers");
      }
    }
  }

  private static void expectHeld(HoldfastLock lock) {
    if (lock.tryAcquire().isPresent()) {
      throw new IllegalStateException("expected the lock to be held");
    }
  }
}
