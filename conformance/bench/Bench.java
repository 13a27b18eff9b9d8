import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import java.util.ArrayList;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/**
 * Generates the Java SDK's load for {@code make bench}. For each input line "CALLERS MILLISECONDS", it prints the
 * number of acquires and releases completed.
 */
class Bench {
  public static void main(String[] args) throws Exception {
    ExecutorService threads = Executors.newCachedThreadPool();
    try (HoldfastClient client = Holdfast.connect(System.getenv("HOLDFAST_ENDPOINTS").split(","))) {
      for (Scanner input = new Scanner(System.in); input.hasNextInt(); ) {
        int callers = input.nextInt();
        long end = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(input.nextLong());
        List<Callable<Long>> loops = new ArrayList<>();
        for (int i = 0; i < callers; i++) {
          String name = "bench/java-" + i;
          loops.add(() -> loop(client, name, end));
        }
        long operations = 0;
        for (Future<Long> result : threads.invokeAll(loops)) {
          operations += result.get();
        }
        System.out.println(operations);
      }
    } finally {
      threads.shutdownNow();
    }
  }

  private static long loop(HoldfastClient client, String name, long end) {
    long operations = 0;
    while (System.nanoTime() - end < 0) {
      client.lock(name).acquire().release();
      operations += 2;
    }
    return operations;
  }
}
