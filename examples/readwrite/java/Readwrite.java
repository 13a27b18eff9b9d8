import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;

/**
 * Shows shared and exclusive modes, upgrades and downgrades.
 *
 * <p>Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480).
 */
public final class Readwrite {
  private static final String[] ENDPOINTS =
      System.getenv().getOrDefault("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",");

  private Readwrite() {}

  public static void main(String[] args) {
    // Each participant uses a separate client, as separate processes would.
    try (HoldfastClient clientA = Holdfast.connect(ENDPOINTS);
        HoldfastClient clientB = Holdfast.connect(ENDPOINTS);
        HoldfastClient clientC = Holdfast.connect(ENDPOINTS);
        Handle first = clientA.lock("catalog").shared().acquire()) {
      try (Handle second = clientB.lock("catalog").shared().acquire()) {
        System.out.println("two readers share the lock");

        if (clientC.lock("catalog").tryAcquire().isEmpty()) {
          System.out.println("the readers block a writer");
        }
      }

      first.upgrade();
      System.out.println("the remaining reader upgraded to an exclusive lock");

      first.downgrade();
      try (Handle third = clientC.lock("catalog").shared().acquire()) {
        System.out.println("after a downgrade, another reader acquired the lock");
      }
    }
  }
}
