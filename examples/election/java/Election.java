import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.Watch;
import dev.holdfast.info.Leader;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;

/**
 * Elects three candidates in succession while an observer watches.
 *
 * <p>Runs against http://127.0.0.1:7480, or $HOLDFAST_ENDPOINTS.
 */
public final class Election {
  private static final String[] ENDPOINTS =
      System.getenv().getOrDefault("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",");
  private static final String ELECTION = "jobs/scheduler";
  private static final int CANDIDATES = 3;

  private Election() {}

  public static void main(String[] args) {
    // Each leader resigns once the observer has seen it.
    Map<String, CompletableFuture<Void>> seen = new TreeMap<>();
    for (int i = 0; i < CANDIDATES; i++) {
      seen.put("candidate-" + i, new CompletableFuture<>());
    }
    CompletableFuture<?>[] campaigns = seen.entrySet().stream()
        .map(e -> candidate(e.getKey(), e.getValue())).toArray(CompletableFuture<?>[]::new);
    try (HoldfastClient client = Holdfast.connect(ENDPOINTS);
        Watch<Leader> leaders = client.election(ELECTION).observe()) {
      for (int led = 1; led <= CANDIDATES; led++) {
        Leader leader = leaders.next();
        System.out.println("leader " + led + " of " + CANDIDATES);
        seen.get(leader.value()).complete(null);
      }
      CompletableFuture.allOf(campaigns).join();
    }
    System.out.println("every candidate has led");
  }

  /** Starts a thread that campaigns, leads until {@code done} completes, and resigns. */
  private static CompletableFuture<Void> candidate(String name, CompletableFuture<Void> done) {
    CompletableFuture<Void> over = new CompletableFuture<>();
    new Thread(() -> {
      try {
        campaign(name, done);
        over.complete(null);
      } catch (RuntimeException e) {
        over.completeExceptionally(e);
      }
    }).start();
    return over;
  }

  private static void campaign(String name, CompletableFuture<Void> done) {
    try (HoldfastClient client = Holdfast.connect(ENDPOINTS);
        Handle handle = client.election(ELECTION).campaign(name)) {
      // Stop working if leadership is lost.
      CompletableFuture.anyOf(done, handle.lost().toCompletableFuture()).join();
      handle.check();
    }
  }
}
