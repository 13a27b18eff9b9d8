package dev.holdfast.internal.api;

import dev.holdfast.Claim;
import dev.holdfast.errors.LostException;
import dev.holdfast.internal.session.Hold;
import dev.holdfast.internal.session.Op;
import dev.holdfast.internal.session.Session;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * The handles under which an acquire is made, innermost first (HF-11.5). Immutable.
 *
 * @param parents the handles that it enters (HF-5.4)
 * @param enclosing the handles that its caller keeps while it waits, but that it does not enter (HF-5.5)
 */
record Nesting(List<HandleImpl> parents, List<HandleImpl> enclosing) {
  static final Nesting NONE = new Nesting(List.of(), List.of());
  private static final int MAX_GRANTS = 256; // in both lists together
  private static final int MAX_REQUEST_SIZE = 16_384; // HF-12.2

  /** Returns the nesting of a child. It enters the parent, and what the parent's owner had acquired before it. */
  static Nesting under(HandleImpl parent) {
    List<HandleImpl> entered = new ArrayList<>(List.of(parent));
    entered.addAll(parent.owner().handles.before(parent));
    entered.addAll(parent.nesting.parents);
    return new Nesting(unreleased(entered.stream()), unreleased(parent.nesting.enclosing.stream()));
  }

  /** Adds a thread's handles as enclosing, except those of the requesting owner, which may be null. */
  Nesting inside(List<HandleImpl> ofThread, OwnerImpl requester) {
    return ofThread.isEmpty() ? this : new Nesting(parents, unreleased(
        Stream.concat(ofThread.stream().filter(handle -> handle.owner() != requester), enclosing.stream())));
  }

  /** Enters the enclosing handles that overlap the request, and their parents. */
  Nesting reenter(List<Claim> request) {
    if (isEmpty()) {
      return this;
    }
    Stream<HandleImpl> entered = enclosing.stream().filter(handle -> handle.hold.overlaps(request))
        .flatMap(handle -> Stream.concat(Stream.of(handle), handle.nesting.parents.stream()));
    return new Nesting(unreleased(Stream.concat(parents.stream(), entered)), enclosing);
  }

  private static List<HandleImpl> unreleased(Stream<HandleImpl> handles) {
    return handles.filter(handle -> !handle.isReleased()).distinct().toList();
  }

  /** Returns the loss of a parent that is still open, or null. */
  LostException parentLoss() {
    for (HandleImpl parent : parents) {
      if (parent.notHeldError() instanceof LostException lost) {
        return lost;
      }
    }
    return null;
  }

  boolean isEmpty() {
    return parents.isEmpty() && enclosing.isEmpty();
  }

  Stream<HandleImpl> handles() {
    return Stream.concat(parents.stream(), enclosing.stream());
  }

  /** Returns the held grants to list in a request. A grant that is both entered and enclosing is a parent. */
  Op.Outer grants(Session session, List<Claim> request) {
    if (isEmpty()) {
      return Op.Outer.NONE;
    }
    List<Hold> held = handles()
        .filter(handle -> (handle.hold.session == session || handle.hold.isBorrowed()) && handle.isHeld())
        .flatMap(HandleImpl::grants).distinct().collect(Collectors.toCollection(ArrayList::new));
    int segments = request.stream().mapToInt(claim -> claim.name().split("/", -1).length).sum();
    int max = Math.min(MAX_GRANTS, MAX_REQUEST_SIZE / segments - 1);
    if (held.size() > max) {
      held.sort(Comparator.comparing(hold -> !hold.overlaps(request))); // stable
      // Overlapping grants are never omitted: the request would wait for them forever instead of being rejected.
      int overlapping = (int) held.stream().filter(hold -> hold.overlaps(request)).count();
      held = held.subList(0, Math.max(max, overlapping));
    }
    Set<Hold> entered = parents.stream().filter(handle -> !handle.isReleased()).flatMap(HandleImpl::grants)
        .collect(Collectors.toSet());
    Map<Boolean, List<Hold>> split = held.stream().collect(Collectors.partitioningBy(entered::contains));
    return new Op.Outer(split.get(true), split.get(false));
  }
}
