import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.HoldfastLock;

/**
 * Locks parts of a name hierarchy. A lock on a name also covers its descendants.
 *
 * <p>Runs against http://127.0.0.1:7480, or $HOLDFAST_ENDPOINTS.
 */
public final class Hierarchy {
  private static final String[] ENDPOINTS =
      System.getenv().getOrDefault("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",");

  private Hierarchy() {}

  public static void main(String[] args) {
    try (HoldfastClient client = Holdfast.connect(ENDPOINTS);
        HoldfastClient other = Holdfast.connect(ENDPOINTS)) {
      // Acquire both files atomically.
      Handle files = client.lockAll("projects/7/a.txt", "projects/7/b.txt").acquire();
      System.out.println("two files of project 7 are locked");

      expectHeld(other.lock("projects/7"));
      System.out.println("project 7 as a whole has to wait for them");

      Handle neighbour = other.lock("projects/70").acquire();
      System.out.println("project 70 is another name altogether");
      neighbour.release();
      files.release();

      Handle project = client.lock("projects/7").shared().acquire();
      Handle reader = other.lock("projects/7/a.txt").shared().acquire();
      expectHeld(other.lock("projects/7/a.txt"));
      System.out.println("while project 7 is shared, its files can be read and not written");
      reader.release();
      project.release();
    }
  }

  private static void expectHeld(HoldfastLock lock) {
    if (lock.tryAcquire().isPresent()) {
      throw new IllegalStateException("expected the lock to be held");
    }
  }
}
