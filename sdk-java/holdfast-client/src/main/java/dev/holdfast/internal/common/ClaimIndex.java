package dev.holdfast.internal.common;

import dev.holdfast.Claim;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;

/** Indexes holds or handles by lock name, so that lookups stay fast with 100,000 of them. Not thread-safe. */
public final class ClaimIndex<T> {
  /** Each holder's original claims. A grant can drop names but never gain them (HF-5.2). */
  private final Map<T, List<Claim>> claims = new HashMap<>(2);
  private final SortedMap<String, Set<T>> byName = new TreeMap<>();

  public boolean isEmpty() {
    return claims.isEmpty();
  }

  public void add(T holder, List<Claim> held) {
    claims.put(holder, held);
    held.forEach(c -> byName.computeIfAbsent(c.name(), name -> new HashSet<>(2)).add(holder));
  }

  public void remove(T holder) {
    for (Claim c : claims.getOrDefault(holder, List.of())) {
      byName.computeIfPresent(c.name(), (name, all) -> all.remove(holder) && all.isEmpty() ? null : all);
    }
    claims.remove(holder);
  }

  /** Returns the holders that might cover all claims. Any claimed name would do, so it picks the shortest list. */
  public List<T> candidates(List<Claim> wanted) {
    return List.copyOf(wanted.stream().map(c -> byName.getOrDefault(c.name(), Set.of()))
        .min(Comparator.comparingInt(Set::size)).orElse(Set.of()));
  }

  /** Returns the holders of the wanted names, of those above them and of those below them. */
  public List<T> overlapping(List<Claim> wanted) {
    Set<T> found = new HashSet<>();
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
