import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.Pool;
import java.util.List;

/**
 * Takes any free phone from a pool, and then a second one.
 *
 * <p>Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480).
 */
public final class Phones {
  private static final String[] ENDPOINTS =
      System.getenv().getOrDefault("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",");

  private Phones() {}

  public static void main(String[] args) {
    try (HoldfastClient client = Holdfast.connect(ENDPOINTS)) {
      Pool<String> phones = client.pool("phones", List.of("pixel", "iphone"));
      try (Pool.Item<String> caller = phones.acquire()) {
        System.out.println("calling from " + caller.value());
        try (Pool.Item<String> callee = phones.acquire()) {
          System.out.println("answering on " + callee.value());
        }
      }
    }
  }
}
