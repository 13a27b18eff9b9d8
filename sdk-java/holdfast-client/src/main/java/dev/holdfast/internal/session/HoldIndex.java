package dev.holdfast.internal.session;

import dev.holdfast.Claim;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;

/**
 * Indexes the holds of an owner or a session by lock name, so that lookups stay fast with 100,000
 * of them. Guarded by the session lock.
 */
final class HoldIndex {
  /** Each hold's original claims. A grant can drop names but never gain them (HF-5.2). */
  private final Map<Hold, List<Claim>> claims = new HashMap<>(2);
  private final SortedMap<String, Set<Hold>> byName = new TreeMap<>();

  boolean isEmpty() {
    return claims.isEmpty();
  }

  void add(Hold hold) {
    claims.put(hold, hold.claims);
    hold.claims.forEach(c -> byName.computeIfAbsent(c.name(), name -> new HashSet<>(2)).add(hold));
  }

  void remove(Hold hold) {
    for (Claim c : claims.getOrDefault(hold, List.of())) {
      byName.computeIfPresent(c.name(), (name, holds) -> holds.remove(hold) && holds.isEmpty() ? null : holds);
    }
    claims.remove(hold);
  }

  /** Returns the holds that might cover all claims. Any claimed name would do, so it picks the shortest list. */
  List<Hold> candidates(List<Claim> wanted) {
    return List.copyOf(wanted.stream().map(c -> byName.getOrDefault(c.name(), Set.of()))
        .min(Comparator.comparingInt(Set::size)).orElse(Set.of()));
  }

  /** Returns the holds on the wanted names, above them and below them. */
  List<Hold> overlapping(List<Claim> wanted) {
    Set<Hold> found = new HashSet<>();
    for (Claim c : wanted) {
      String name = c.name();
      byName.subMap(name + '/', name + (char) ('/' + 1)).values().forEach(found::addAll);
      for (int end = name.length(); end > 0; end = name.lastIndexOf('/', end - 1)) {
        found.addAll(byName.getOrDefault(name.substring(0, end), Set.of()));
      }
    }
    return List.copyOf(found);
  }
}
