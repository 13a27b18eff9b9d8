import dev.holdfast.AcquireOptions;
import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.HoldfastLock;

/**
 * Takes a cached lock 1,000 times with hardly any requests, and then lets another client have it.
 *
 * <p>Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480).
 */
public final class Cached {
  private static final String[] ENDPOINTS =
      System.getenv().getOrDefault("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",");

  private Cached() {}

  public static void main(String[] args) {
    try (HoldfastClient client = Holdfast.connect(ENDPOINTS); HoldfastClient other = Holdfast.connect(ENDPOINTS)) {
      // Reuse repeats the fencing token, and a crash would block the name for the session's TTL.
      HoldfastLock account = client.lock("accounts/7").with(AcquireOptions.defaults().cached(true));
      int balance = 0;
      for (int i = 0; i < 1000; i++) {
        try (Handle _ = account.acquire()) {
          balance++;
        }
      }
      System.out.println("balance: " + balance);

      // The first client still keeps the grant, which the server now recalls.
      try (Handle _ = other.lock("accounts/7").acquire()) {
        System.out.println("another client has the lock");
      }
    }
  }
}
