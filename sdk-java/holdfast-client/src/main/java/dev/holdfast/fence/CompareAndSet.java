package dev.holdfast.fence;

import java.util.Optional;

/** Keeps marks in any store that can replace a value only if nobody else did. */
public final class CompareAndSet {
  private CompareAndSet() {}

  /**
   * A value as it was read.
   *
   * @param text the value; empty if the key is not there
   * @param version what {@link Store#put} compares
   * @param <V> the versions of the store
   */
  public record Versioned<V>(String text, V version) {}

  /**
   * A key-value store.
   *
   * @param <V> its versions
   */
  public interface Store<V> {
    /**
     * Reads a value.
     *
     * @param key its key
     * @return the value and its version
     */
    Versioned<V> get(String key);

    /**
     * Replaces a value if it is still the one that was read.
     *
     * @param key its key
     * @param text the new value
     * @param version the version that was read
     * @return whether it was replaced
     */
    boolean put(String key, String text, V version);
  }

  /**
   * Admits an access by a mark that is kept under a key. It changes only the mark, so whoever pauses between
   * it and a write elsewhere can still be overtaken. To fence a write in that store, keep the mark inside the value
   * that is written and apply {@link Mark#admit} yourself, so that the check and the write are one.
   *
   * @param store where the mark is
   * @param key its key
   * @param token the token of the lock
   * @param access what is done
   * @param <V> the versions of the store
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
