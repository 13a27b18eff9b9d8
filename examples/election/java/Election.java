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
 * <p>Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480).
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
        .map(e -> startCandidate(e.getKey(), e.getValue())).toArray(CompletableFuture<?>[]::new);
    try (HoldfastClient client = Holdfast.connect(ENDPOINTS);
        Watch<Leader> leaders = client.election(ELECTION).observe()) {
      for (int count = 1; count <= CANDIDATES; count++) {
        Leader leader = leaders.next();
        System.out.println("leader " + count + " of " + CANDIDATES);
        seen.get(leader.value()).complete(null);
      }
      CompletableFuture.allOf(campaigns).join();
    }
    System.out.println("all candidates have served as leader");
  }

  /** Starts a thread that campaigns, leads until {@code done} completes, and resigns. */
  private static CompletableFuture<Void> startCandidate(String name, CompletableFuture<Void> done) {
    CompletableFuture<Void> finished = new CompletableFuture<>();
    new Thread(() -> {
      try {
        campaign(name, done);
        finished.complete(null);
      } catch (RuntimeException e) {
        finished.completeExceptionally(e);
      }
    }).start();
    return finished;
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
