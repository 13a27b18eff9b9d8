package dev.holdfast.bench;

import dev.holdfast.bench.Client.Action;
import dev.holdfast.bench.Client.Watcher;
import java.lang.ref.Reference;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.LongAdder;
import java.util.function.Supplier;
import java.util.stream.IntStream;

/** The Java worker of {@code make bench}. The README of the workers defines its protocol. */
public final class Worker {
  /** Callers that acquire the locks of a close. */
  private static final int FILLERS = 32;
  private static final ExecutorService THREADS = Executors.newCachedThreadPool();
  private static final CompletableFuture<Void> DONE = CompletableFuture.completedFuture(null);

  private final Request request;
  private final Supplier<Client> connect;
  private final Deque<Action> cleanups = new ArrayDeque<>();
  private final LongAdder steps = new LongAdder();

  private interface Step {
    CompletableFuture<Void> take(int caller) throws Exception;
  }

  private Worker(Request request, Supplier<Client> connect) {
    this.request = request;
    this.connect = connect;
  }

  public static void main(String[] args) throws Exception {
    Supplier<Client> connect = switch (args[0]) {
      case "blocking", "futures", "cached" -> () -> new SdkClient(args[1].split(","), args[0]);
      case "HTTP" -> () -> new HttpClient(args[1]);
      case "Curator" -> () -> new CuratorClient(args[1]);
      case "Redisson" -> () -> new RedissonClient(args[1]);
      default -> throw new IllegalArgumentException("unknown flavor " + args[0]);
    };
    Client client = connect.get();
    try (Scanner input = new Scanner(System.in)) {
      while (input.hasNextLine()) {
        Worker worker = new Worker(Request.parse(input.nextLine()), connect);
        String reply = "0 0 0";
        if (worker.request.operation().equals("reconnect")) {
          client.close();
          client = connect.get();
        } else {
          reply = worker.run(client);
        }
        for (Action cleanup : worker.cleanups) {
          cleanup.run();
        }
        System.out.println(reply);
      }
    } finally {
      client.close();
      THREADS.shutdownNow();
    }
  }

  private String run(Client client) throws Exception {
    String name = request.name();
    return switch (request.operation()) {
      case "lock" -> repeat(request.size(), i -> client.cycle(request, request.children().get(i)));
      case "hot" -> repeat(request.size(), i -> client.cycle(request, name));
      case "handoff", "election" -> {
        List<Client> others = new ArrayList<>();
        while (others.size() < request.size()) {
          others.add(another());
        }
        yield repeat(others.size(), i -> others.get(i).cycle(request, name));
      }
      case "reentry" -> {
        hold(client);
        // Re-entry belongs to the thread that holds the lock.
        yield repeat(1, blocking(() -> client.cycle(request, name).join()));
      }
      case "shared", "semaphore" -> {
        hold(another());
        yield repeat(1, i -> client.cycle(request, name));
      }
      case "multi" -> repeat(1, i -> client.cycle(request, name));
      case "watch" -> watch(client);
      case "list" -> repeat(1, blocking(() -> {
        long locks = client.count(name);
        if (locks != request.size()) {
          throw new IllegalStateException("listed " + locks + " locks, want " + request.size());
        }
      }));
      case "close" -> close(connect.get());
      default -> throw new IllegalArgumentException("unknown operation " + request.operation());
    };
  }

  /** Returns a new client that has its session. */
  private Client another() throws Exception {
    Client other = connect.get();
    cleanups.push(other::close);
    other.cycle(request, request.name()).join();
    return other;
  }

  private void hold(Client client) throws Exception {
    for (int i = 0; i < request.size(); i++) {
      cleanups.push(client.acquire(request, request.name()));
    }
  }

  private String watch(Client client) throws Exception {
    List<Watcher> watchers = new ArrayList<>();
    while (watchers.size() < request.size()) {
      Watcher watcher = client.watch(request.name());
      watchers.add(watcher);
      cleanups.push(watcher.stop());
    }
    return repeat(1, blocking(() -> {
      Action release = client.acquire(request, request.name());
      for (Watcher watcher : watchers) {
        watcher.awaitGrant().run();
      }
      release.run();
    }));
  }

  private String close(Client client) {
    Action[] releases = new Action[request.size()];
    runAll(FILLERS, first -> {
      for (int i = first; i < releases.length; i += FILLERS) {
        releases[i] = client.acquire(request, request.children().get(i));
      }
      return DONE;
    });
    steps.increment();
    String reply = time(client::close);
    Reference.reachabilityFence(releases); // the SDK gives up locks whose handles are collected
    return reply;
  }

  /** Times callers that each take steps until the window ends, and at least one. */
  private String repeat(int callers, Step step) {
    long end = System.nanoTime() + request.window().toNanos();
    return time(() -> runAll(callers, caller -> loop(step, caller, end)));
  }

  /** Stays on its thread while steps block, and otherwise continues where a step's future completes. */
  private CompletableFuture<Void> loop(Step step, int caller, long end) {
    while (true) {
      CompletableFuture<Void> taken = take(step, caller);
      steps.increment();
      if (!taken.isDone()) {
        return taken.thenCompose(none -> System.nanoTime() - end < 0 ? loop(step, caller, end) : DONE);
      }
      if (taken.isCompletedExceptionally() || System.nanoTime() - end >= 0) {
        return taken;
      }
    }
  }

  private String time(Runnable work) {
    long cpu = cpuNanos();
    long start = System.nanoTime();
    work.run();
    long elapsed = System.nanoTime() - start;
    long used = cpuNanos() - cpu;
    return steps.sum() + " " + elapsed + " " + used;
  }

  private static long cpuNanos() {
    return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toNanos();
  }

  /** Starts a lone caller on this thread, and each of several on its own. */
  private static void runAll(int callers, Step step) {
    if (callers == 1) {
      take(step, 0).join();
      return;
    }
    IntStream.range(0, callers)
        .mapToObj(caller -> DONE.thenComposeAsync(none -> take(step, caller), THREADS))
        .toList()
        .forEach(CompletableFuture::join);
  }

  private static Step blocking(Action action) {
    return caller -> {
      action.run();
      return DONE;
    };
  }

  private static CompletableFuture<Void> take(Step step, int caller) {
    try {
      return step.take(caller);
    } catch (Exception e) {
      throw new CompletionException(e);
    }
  }
}
