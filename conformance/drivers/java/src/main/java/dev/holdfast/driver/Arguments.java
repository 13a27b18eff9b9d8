package dev.holdfast.driver;

import dev.holdfast.AcquireOptions;
import dev.holdfast.AuthToken;
import dev.holdfast.DeadlockAction;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.HoldfastLock;
import dev.holdfast.Lockable;
import dev.holdfast.Mode;
import dev.holdfast.driver.gen.Acquire;
import dev.holdfast.driver.gen.Claim;
import dev.holdfast.driver.gen.Open;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;

/** Converts the arguments of commands to the SDK's clients, locks and options. */
final class Arguments {
  private Arguments() {}

  static HoldfastClient client(Environment env, Open o) throws GeneralSecurityException, IOException {
    Holdfast.Builder b = env.builder().endpoints(o.getEndpointsList().toArray(new String[0]))
        .namespace(o.getNamespace());
    b = o.getMetadata().isEmpty() ? b : b.metadata(o.getMetadata());
    b = o.hasTtlMs() ? b.ttl(Duration.ofMillis(o.getTtlMs())) : b;
    b = o.hasCallTimeoutMs() ? b.callTimeout(Duration.ofMillis(o.getCallTimeoutMs())) : b;
    b = o.hasSafetyMarginMs() ? b.safetyMargin(Duration.ofMillis(o.getSafetyMarginMs())) : b;
    b = b.trustedHosts(o.getTrustedHostsList().toArray(String[]::new));
    b = o.hasFollowLeader() ? b.followLeader(o.getFollowLeader()) : b;
    b = o.getAuthority().isEmpty() ? b : b.trustManagers(Pem.trust(o.getAuthority()));
    b = o.getIdentity().isEmpty() ? b : b.keyManagers(Pem.keys(o.getIdentity()));
    b = b.authToken(o.getAuthToken()).tlsFiles(path(o.getCaFile()), path(o.getCertFile()), path(o.getKeyFile()));
    b = o.getAuthTokenFile().isEmpty() ? b : b.authTokenFile(path(o.getAuthTokenFile()));
    b = o.getAuthCallbackFile().isEmpty() ? b
        : b.authTokenProvider(() -> readToken(env, path(o.getAuthCallbackFile())));
    return b.build();
  }

  private static Path path(String text) {
    return text.isEmpty() ? null : Path.of(text);
  }

  private static AuthToken readToken(Environment env, Path file) throws Exception {
    String[] fields = Files.readString(file).split(" ");
    if (fields[0].equals("hang")) {
      env.after(60_000).get();
    }
    return new AuthToken(fields[0], fields[1].equals("0") ? null : Instant.ofEpochMilli(Long.parseLong(fields[1])));
  }

  static Lockable lock(HoldfastClient c, List<Claim> claims, boolean reentrant) {
    Lockable[] locks = claims.stream().map(claim -> lock(c, claim, reentrant)).toArray(Lockable[]::new);
    return locks.length == 1 ? locks[0] : c.lockAll(locks);
  }

  static Lockable lock(HoldfastClient c, Claim claim, boolean reentrant) {
    if (claim.getNumbered()) {
      return c.numberedSemaphore(claim.getName(), claim.getPermits(), claim.getTake(), claim.getPreferSlotsList());
    }
    if (claim.getTake() > 0) {
      return c.semaphore(claim.getName(), claim.getPermits(), claim.getTake());
    }
    HoldfastLock lock = reentrant ? c.reentrantLock(claim.getName()) : c.lock(claim.getName());
    return claim.getMode().isEmpty() ? lock : lock.mode(mode(claim.getMode()));
  }

  static Mode mode(String letters) {
    return Arrays.stream(Mode.values()).filter(m -> m.letters().equals(letters)).findFirst().orElseThrow();
  }

  static AcquireOptions options(Acquire a) {
    AcquireOptions o = AcquireOptions.defaults();
    o = a.hasWaitMs() ? o.waitLimit(Duration.ofMillis(a.getWaitMs())) : o;
    o = a.hasPriority() ? o.priority(a.getPriority()) : o;
    o = a.hasLeaseMs() ? o.lease(Duration.ofMillis(a.getLeaseMs())) : o;
    o = a.hasMaxHoldMs() ? o.maxHold(Duration.ofMillis(a.getMaxHoldMs())) : o;
    o = a.hasMinHoldMs() ? o.minHold(Duration.ofMillis(a.getMinHoldMs())) : o;
    o = a.getNotifyContention() ? o.notifyContention(true) : o;
    o = o.cached(a.getCached());
    o = a.hasLockDelayMs() ? o.lockDelay(Duration.ofMillis(a.getLockDelayMs())) : o;
    o = a.getReleaseOwner() ? o.onDeadlock(DeadlockAction.RELEASE_OWNER) : o;
    o = a.getBackground() ? o.transferable() : o;
    return a.getMetadata().isEmpty() ? o : o.metadata(a.getMetadata());
  }
}
