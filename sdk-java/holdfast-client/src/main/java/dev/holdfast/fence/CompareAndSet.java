package dev.holdfast.fence;

import java.util.Optional;

/** Checks fencing tokens against a {@link Mark} in any store that supports compare-and-set. */
public final class CompareAndSet {
  private CompareAndSet() {}

  /**
   * A stored value and its version.
   *
   * @param text the value, or an empty string if the key does not exist
   * @param version the version to pass to {@link Store#put}
   * @param <V> the store's version type
   */
  public record Versioned<V>(String text, V version) {}

  /**
   * A key-value store.
   *
   * @param <V> the store's version type
   */
  public interface Store<V> {
    /**
     * Reads a value.
     *
     * @param key the key
     * @return the value and its version
     */
    Versioned<V> get(String key);

    /**
     * Replaces a value if its version has not changed.
     *
     * @param key the key
     * @param text the new value
     * @param version the version that was read
     * @return whether the value was replaced
     */
    boolean put(String key, String text, V version);
  }

  /**
   * Checks a token and updates the mark stored under a key. This is not atomic with a later write, so a caller that
   * pauses in between can still write too late. To fence a write to the same store, embed the mark in the value and
   * call {@link Mark#admit} as part of one compare-and-set.
   *
   * @param store the store that contains the mark
   * @param key the key
   * @param token the token of the lock
   * @param access the kind of access
   * @param <V> the store's version type
   * @throws StaleTokenException if the token is too old
   */
  public static <V> void check(Store<V> store, String key, long token, Access access) {
    while (true) {
      Versioned<V> read = store.get(key);
      Mark old = Mark.parse(read.text());
      Optional<Mark> admitted = old.admit(token, access);
      Mark mark = admitted.orElseThrow(() -> new StaleTokenException(key, token));
      if (mark.equals(old) || store.put(key, mark.toString(), read.version())) {
        return;
      }
    }
  }
}
