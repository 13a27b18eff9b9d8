import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;

/**
 * Acquires a lock, does some work and releases the lock.
 *
 * <p>Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480).
 */
public final class Quickstart {
  private static final String[] ENDPOINTS =
      System.getenv().getOrDefault("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",");

  private Quickstart() {}

  public static void main(String[] args) {
    try (HoldfastClient client = Holdfast.connect(ENDPOINTS);
        Handle handle = client.lock("orders/42").acquire()) {
      System.out.println("holding " + handle.name());
      work(handle);
    }
  }

  /** Check the handle before each step, and send the token with every write (see the fencing example). */
  private static void work(Handle handle) {
    handle.check();
    System.out.println("has a fencing token: " + (handle.token() > 0));
  }
}
