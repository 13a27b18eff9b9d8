package dev.holdfast.internal.api;

import com.google.protobuf.Timestamp;
import dev.holdfast.StatsOptions;
import dev.holdfast.info.DurationStats;
import dev.holdfast.info.HolderStats;
import dev.holdfast.info.LockActivity;
import dev.holdfast.info.LockStats;
import dev.holdfast.info.Stats;
import dev.holdfast.info.StatsAccuracy;
import dev.holdfast.info.StatsInterval;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.StatsProto;
import java.time.Instant;

/** Converts statistics to and from their protobuf messages. */
final class StatsConv {
  private StatsConv() {}

  static StatsProto.GetStatsRequest toRequest(String namespace, String prefix, StatsOptions options) {
    return StatsProto.GetStatsRequest.newBuilder().setNamespace(namespace).setPrefix(prefix)
        .setWindow(ProtoConv.toProto(options.window())).setLimit(options.limit())
        .setIncludeSeries(options.series()).setStale(options.stale()).build();
  }

  static Stats toStats(StatsProto.GetStatsResponse m) {
    return new Stats(
        m.getNodeId(),
        toInstant(m.getStartTime()),
        toInstant(m.getEndTime()),
        m.getTruncated(),
        m.getRestricted(),
        toLockStats(m.getTotal()),
        ProtoConv.mapList(m.getChildrenList(), StatsConv::toLockStats),
        m.getChildrenExact(),
        ProtoConv.mapList(m.getMostContendedList(), StatsConv::toLockStats),
        m.getMostContendedExact(),
        ProtoConv.mapList(m.getLongestHoldersList(), StatsConv::toHolderStats),
        m.getLongestHoldersExact(),
        ProtoConv.mapList(m.getWorstBlockersList(), StatsConv::toHolderStats),
        ProtoConv.mapList(m.getSeriesList(), StatsConv::toStatsInterval));
  }

  private static LockStats toLockStats(StatsProto.LockStats m) {
    return new LockStats(
        m.getName(),
        m.getHolders(),
        m.getWaiters(),
        toLockActivity(m.getActivity()),
        ProtoConv.toDuration(m.getWaited()));
  }

  private static LockActivity toLockActivity(StatsProto.LockActivity m) {
    return new LockActivity(
        toStatsAccuracy(m.getAccuracy()),
        m.getRequests(),
        m.getAcquisitions(),
        m.getContended(),
        m.getRefused(),
        m.getTimeouts(),
        m.getCancellations(),
        m.getExpirations(),
        m.getRevocations(),
        m.getDeadlocks(),
        m.getMaxQueueLength(),
        toDurationStats(m.getWaitTime()),
        toDurationStats(m.getHoldTime()));
  }

  private static DurationStats toDurationStats(StatsProto.DurationStats m) {
    return new DurationStats(
        m.getCount(),
        ProtoConv.toDuration(m.getTotal()),
        ProtoConv.toDuration(m.getP50()),
        ProtoConv.toDuration(m.getP90()),
        ProtoConv.toDuration(m.getP99()),
        ProtoConv.toDuration(m.getMax()));
  }

  private static HolderStats toHolderStats(StatsProto.HolderStats m) {
    return new HolderStats(
        m.getName(),
        m.getPrincipal(),
        m.getSessionId(),
        m.getSessionMetadata(),
        m.getOwner(),
        m.getGrantId(),
        m.getMetadata(),
        m.getHolding(),
        ProtoConv.toDuration(m.getHeld()),
        m.getBlockedRequests(),
        ProtoConv.toDuration(m.getBlockedTime()));
  }

  private static StatsInterval toStatsInterval(StatsProto.StatsInterval m) {
    return new StatsInterval(
        toInstant(m.getStartTime()),
        toInstant(m.getEndTime()),
        toLockActivity(m.getActivity()));
  }

  private static StatsAccuracy toStatsAccuracy(StatsProto.StatsAccuracy accuracy) {
    return switch (accuracy) {
      case STATS_ACCURACY_EXACT -> StatsAccuracy.EXACT;
      case STATS_ACCURACY_LOWER_BOUND -> StatsAccuracy.LOWER_BOUND;
      default -> StatsAccuracy.UNTRACKED;
    };
  }

  private static Instant toInstant(Timestamp t) {
    return Instant.ofEpochSecond(t.getSeconds(), t.getNanos());
  }
}
