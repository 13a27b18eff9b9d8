package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.Group;
import dev.holdfast.Mode;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;

/**
 * Implements {@link Group}. A member holds one of the permits of {@code NAME/members}, and partition i is the exclusive
 * lock {@code NAME/parts/i}. The metadata of both is the member's text.
 */
final class GroupImpl implements Group {
  final ClientCore core;
  final String name;
  final int partitions;
  final String label;
  final String membersName;
  final String partsName;
  private final AcquireOptions options;
  private final Loops loops;

  GroupImpl(ClientCore core, String name, int partitions, String member) {
    if (partitions < 1 || partitions > MAX_PARTITIONS) {
      throw Reason.INVALID_ARGUMENT.exception(new Details().field("partitions", "1 to " + MAX_PARTITIONS)
          .message("partitions: must be from 1 to " + MAX_PARTITIONS + ", not " + partitions));
    }
    this.core = core;
    this.name = Objects.requireNonNull(name, "name");
    this.partitions = partitions;
    label = "group " + name;
    membersName = name + "/members";
    partsName = name + "/parts";
    options = AcquireOptions.defaults().metadata(member).transferable();
    loops = new Loops(core, label);
  }

  LockImpl partitionLock(int partition) {
    return new LockImpl(core, List.of(new Claim(partsName + "/" + partition, Mode.EXCLUSIVE)), false, options);
  }

  /** Returns the partition that a lock name stands for, or -1. */
  int partitionOf(String lockName) {
    String index = lockName.startsWith(partsName + "/") ? lockName.substring(partsName.length() + 1) : "";
    return index.matches("0|[1-9][0-9]{0,3}") && Integer.parseInt(index) < partitions ? Integer.parseInt(index) : -1;
  }

  @Override
  public void run(Task work) throws Exception {
    loops.run(member(work));
  }

  @Override
  public CompletableFuture<Void> runAsync(Task work) {
    return loops.runAsync(member(work));
  }

  private Loop.Body member(Task work) {
    Objects.requireNonNull(work, "work");
    Claim permit = new Claim(membersName, Mode.INTENTION_EXCLUSIVE, partitions, 1);
    LockImpl members = new LockImpl(core, List.of(permit), false, options);
    return () -> {
      while (true) {
        new Membership(this, Loop.acquire(core, members, label), work).run();
        Loop.restart(core, label + ": the permit was lost or recalled; joining again");
      }
    };
  }

  @Override
  public void close() {
    loops.close();
  }
}
