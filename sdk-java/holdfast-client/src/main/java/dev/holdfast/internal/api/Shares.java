package dev.holdfast.internal.api;

import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.List;
import java.util.random.RandomGenerator;

/**
 * Decides which partitions a group member stops and which it tries to acquire (HF-11.43).
 *
 * <p>For example, three members share 10 partitions as 4, 3 and 3, oldest member first. When a fourth joins, the quotas
 * become 3, 3, 2 and 2, so two partitions move. A join never raises a quota, and a departure never lowers one.
 */
final class Shares {
  private Shares() {}

  /** The partitions to stop, and those to try. */
  record Plan(List<Integer> stop, List<Integer> acquire) {}

  /** Returns the quota of a member, given the grant IDs of all permits in ascending order. It is 0 if not listed. */
  static int quota(int partitions, List<Long> members, long member) {
    int rank = members.indexOf(member);
    return rank < 0 ? 0 : (partitions - rank + members.size() - 1) / members.size();
  }

  /**
   * Stops the newest partitions above the quota, or picks random candidates up to it.
   *
   * @param running the partitions that the member holds and is not giving up, oldest first
   * @param trying the number of its try-acquires in flight
   * @param candidates the partitions that seem to be free
   */
  static Plan plan(int quota, List<Integer> running, int trying, Collection<Integer> candidates,
      RandomGenerator random) {
    int missing = quota - running.size() - trying;
    if (missing <= 0) {
      return new Plan(List.copyOf(running.subList(Math.min(quota, running.size()), running.size())), List.of());
    }
    List<Integer> shuffled = new ArrayList<>(candidates);
    Collections.shuffle(shuffled, random);
    return new Plan(List.of(), List.copyOf(shuffled.subList(0, Math.min(missing, shuffled.size()))));
  }
}
