import dev.holdfast.Group;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import java.util.concurrent.Semaphore;

/**
 * Runs a member that owns four partitions, and then a second one that takes over two of them.
 *
 * <p>Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480).
 */
public final class Consumers {
  private static final String[] ENDPOINTS =
      System.getenv().getOrDefault("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",");

  private Consumers() {}

  public static void main(String[] args) throws InterruptedException {
    Semaphore started = new Semaphore(0);
    Group.Task consume = (partition, handle) -> {
      started.release();
      Thread.sleep(Long.MAX_VALUE); // The partition's work goes here, until it is interrupted.
    };
    try (HoldfastClient client = Holdfast.connect(ENDPOINTS)) { // Closing it stops the members.
      for (int share : new int[] {4, 2}) {
        client.group("consumers", 4).runAsync(consume); // Usually one for each process.
        started.acquire(share);
        System.out.println("a member joined and started " + share + " partitions");
      }
    }
  }
}
