package dev.holdfast.driver;

import dev.holdfast.Election;
import dev.holdfast.Handle;
import dev.holdfast.HoldfastClient;
import dev.holdfast.driver.gen.Extra;
import dev.holdfast.driver.gen.Row;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.InvalidArgumentException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;

/** The scenarios of the Extra command. */
final class Extras {
  private static final int VIRTUAL_THREADS = 1000;

  private Extras() {}

  static Row perform(Environment env, Commands commands, Extra x) throws Exception {
    Commands.Opened opened = commands.clients.get(x.getClient());
    return switch (x.getName()) {
      case "unhandled" -> Rows.row("count", commands.unhandled);
      case "virtual-threads" -> Rows.row("done", virtualThreads(opened.client()));
      case "abandon" -> {
        boolean acquired = opened.client().lock("abandoned").acquire().isHeld();
        System.gc();
        yield Rows.row("acquired", acquired);
      }
      case "withdraw" -> Rows.row("campaign", withdraw(env, opened.client()));
      case "lazy" -> Rows.row("refused", refusesLazyResult(opened.client()));
      case "lock-unlock-other" -> Rows.row("exception",
          CompletableFuture.runAsync(commands.handles.get(x.getHandle()).view()::unlock, env::spawn).handle((v, e) ->
              e == null ? "none" : (e.getCause() == null ? e : e.getCause()).getClass().getSimpleName()).get());
      default -> throw new Rows.CommandException("UNSUPPORTED");
    };
  }

  private static String withdraw(Environment env, HoldfastClient c) {
    Election election = c.election("scheduler");
    env.after(1000).thenRunAsync(election::resign, env::spawn);
    try {
      election.campaign("withdrawn");
      return "none";
    } catch (HoldfastException e) {
      return e.reason().name();
    }
  }

  private static boolean refusesLazyResult(HoldfastClient c) throws Exception {
    try {
      c.run(() -> Stream.of(c.lock("lazy").acquire()).map(Handle::token));
      return false;
    } catch (InvalidArgumentException e) {
      return true;
    }
  }

  private static int virtualThreads(HoldfastClient c) {
    AtomicInteger done = new AtomicInteger();
    try (ExecutorService threads = Executors.newVirtualThreadPerTaskExecutor()) {
      for (int i = 0; i < VIRTUAL_THREADS; i++) {
        String name = "virtual/" + i % 10;
        threads.execute(() -> {
          try (Handle h = c.lock(name).acquire()) {
            h.check();
            done.incrementAndGet();
          }
        });
      }
    }
    return done.get();
  }
}
