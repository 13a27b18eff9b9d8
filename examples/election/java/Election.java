import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.Watch;
import dev.holdfast.info.Leader;
import java.util.concurrent.Semaphore;

/**
 * Runs a leader that changes its value and resigns, and an observer that reports each change.
 *
 * <p>Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480).
 */
public final class Election {
  private static final String[] ENDPOINTS =
      System.getenv().getOrDefault("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",");

  private Election() {}

  public static void main(String[] args) {
    try (HoldfastClient client = Holdfast.connect(ENDPOINTS);
        var election = client.election("jobs/scheduler");
        Watch<Leader> leaders = election.observe()) {
      Semaphore seen = new Semaphore(0); // The leader waits for the observer at each step.
      var leading = election.leadAsync("host-1 (starting)", handle -> {
        seen.acquire();
        election.proclaim("host-1 (ready)");
        seen.acquire(); // Returning resigns.
      });

      for (Leader leader = leaders.next(); !leader.vacant(); leader = leaders.next()) {
        System.out.println("leader: " + leader.value());
        seen.release();
      }
      System.out.println("no leader");
      leading.join();
    }
  }
}
