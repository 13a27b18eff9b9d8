package dev.holdfast.internal.api;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** Tests quotas and plans with random joins and departures. */
class SharesTest {
  private record Member(long id, List<Integer> running) {}

  @Test
  void groupsConvergeWithOnlyNecessaryMoves() {
    for (int seed = 0; seed < 100; seed++) {
      Random random = new Random(seed);
      int partitions = 1 + random.nextInt(50);
      Set<Integer> free = new HashSet<>(IntStream.range(0, partitions).boxed().toList());
      List<Member> members = new ArrayList<>();
      for (long id = 1; id < 30; id++) {
        boolean join = members.size() < partitions && (members.size() < 2 || random.nextInt(3) > 0);
        if (join) {
          members.add(new Member(id, new ArrayList<>()));
        } else {
          free.addAll(members.remove(random.nextInt(members.size())).running);
        }
        if (members.isEmpty()) {
          continue;
        }
        String state = "seed " + seed + ", step " + id;
        int stops = settle(partitions, members, free, random);
        assertEquals(join && members.size() > 1 ? partitions / members.size() : 0, stops, state);
        assertEquals(Set.of(), free, state);
        List<Integer> shares = members.stream().map(member -> member.running.size()).toList();
        assertTrue(Collections.max(shares) - Collections.min(shares) <= 1, state + ": " + shares);
      }
    }
  }

  /** Lets every member act twice, and returns the number of partitions that were stopped. */
  private static int settle(int partitions, List<Member> members, Set<Integer> free, Random random) {
    List<Long> ids = members.stream().map(Member::id).toList();
    List<Member> turns = new ArrayList<>(members);
    int stops = 0;
    for (int round = 0; round < 2; round++) {
      Collections.shuffle(turns, random);
      for (Member member : turns) {
        Shares.Plan plan = Shares.plan(Shares.quota(partitions, ids, member.id), member.running, 0, free, random);
        stops += plan.stop().size();
        member.running.removeAll(plan.stop());
        free.addAll(plan.stop());
        plan.acquire().forEach(partition -> assertTrue(free.remove(partition) && member.running.add(partition)));
      }
    }
    return stops;
  }

  @Test
  void stopsTheNewestAndCountsAttemptsInFlight() {
    Random random = new Random(1);
    assertEquals(new Shares.Plan(List.of(1, 7), List.of()), Shares.plan(1, List.of(5, 1, 7), 0, List.of(2), random));
    assertEquals(new Shares.Plan(List.of(), List.of()), Shares.plan(2, List.of(5), 3, List.of(2), random));
    assertEquals(1, Shares.plan(3, List.of(5), 1, List.of(2, 3, 4), random).acquire().size());
    assertEquals(0, Shares.quota(8, List.of(1L, 2L), 3), "a member that a truncated read leaves out");
  }
}
