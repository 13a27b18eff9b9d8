import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;

/**
 * Shows shared and exclusive modes, upgrades and downgrades.
 *
 * <p>Runs against http://127.0.0.1:7480, or $HOLDFAST_ENDPOINTS.
 */
public final class Readwrite {
  private static final String[] ENDPOINTS =
      System.getenv().getOrDefault("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",");

  private Readwrite() {}

  public static void main(String[] args) {
    // A thread re-enters its own locks, so each participant uses a separate client.
    try (HoldfastClient one = Holdfast.connect(ENDPOINTS);
        HoldfastClient two = Holdfast.connect(ENDPOINTS);
        HoldfastClient three = Holdfast.connect(ENDPOINTS)) {
      Handle first = one.lock("catalog").shared().acquire();
      Handle second = two.lock("catalog").shared().acquire();
      System.out.println("two readers hold it together");

      if (three.lock("catalog").tryAcquire().isEmpty()) {
        System.out.println("a writer has to wait");
      }

      second.release();
      first.upgrade();
      System.out.println("the last reader upgrades, and writes");

      first.downgrade();
      Handle third = three.lock("catalog").shared().acquire();
      System.out.println("it downgrades, and another reader comes in");
      third.release();
      first.release();
    }
  }
}
