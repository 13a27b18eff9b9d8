import "./Timeline.css";
import { type Timestamp, timestampMs } from "@bufbuild/protobuf/wkt";
import { type HistoryGap, type HistoryInterval, HistoryIntervalKind } from "@gen/history_pb";
import { Group } from "@mantine/core";
import { Fragment } from "react";
import { CachedTag, Clipped, clientName } from "@/components/cells";
import { Scroll, Tag, type Tone } from "@/components/layout";
import { formatDuration, formatTime, humanize, millis } from "@/lib/format";

const ORDINARY_RESULTS = ["", "released", "converted", "closed", "granted", "cancelled"];

const isHold = (interval: HistoryInterval) => interval.kind === HistoryIntervalKind.HOLD;
export const intervalVerb = (interval: HistoryInterval) =>
  interval.cached ? "Cached" : isHold(interval) ? "Held" : "Waited";
export const intervalResult = (interval: HistoryInterval) =>
  humanize(interval.result || (isHold(interval) ? "still holding" : "still waiting"));

/** Returns the real length of an interval. Its `duration` leaves out outages, but is right if a clock stepped back. */
export const intervalLength = ({ startTime, endTime, duration }: HistoryInterval, now: number) =>
  Math.max(millis(duration), (endTime ? timestampMs(endTime) : now) - (startTime ? timestampMs(startTime) : now));

export function intervalTone(interval: HistoryInterval): Tone {
  if (interval.result === "unknown") return "neutral";
  if (!ORDINARY_RESULTS.includes(interval.result)) return "danger";
  if (interval.cached) return "neutral";
  return isHold(interval) ? "info" : "warning";
}

interface Props {
  intervals: HistoryInterval[];
  gaps: HistoryGap[];
  /** Where open intervals end, in milliseconds since the epoch. */
  now: number;
  /** The earliest time to draw. */
  notBefore: number;
}

/** Draws one lane per session, on an axis that fits the intervals. */
export function Timeline({ intervals, gaps, now, notBefore }: Props) {
  const ms = (time: Timestamp | undefined, otherwise: number) => (time ? timestampMs(time) : otherwise);
  const start = Math.max(notBefore, Math.min(...intervals.map(({ startTime }) => ms(startTime, now))));
  const end = Math.max(start + 1, ...intervals.map(({ endTime }) => ms(endTime, now)));
  const percent = (time: number) => 100 * Math.max(0, Math.min(1, (time - start) / (end - start)));
  const bar = (period: HistoryInterval | HistoryGap) => ({
    left: `${percent(ms(period.startTime, start))}%`,
    right: `${100 - percent(ms(period.endTime, end))}%`,
  });

  const names = new Map(
    intervals.map((interval) => [interval.sessionId, interval.sessionId ? clientName(interval) : "Hidden client"]),
  );
  const lanes = [...names].sort(([, a], [, b]) => a.localeCompare(b));
  return (
    <Scroll maxHeight="20rem">
      <div className="timeline" role="img" aria-label="Timeline of the holds and waits in the following table">
        <Group gap={4}>
          <Tag tone="info">Held</Tag>
          {intervals.some(({ cached }) => cached) && <CachedTag cached />}
          <Tag tone="warning">Waited</Tag>
          <Tag tone="danger">Lost or failed</Tag>
        </Group>
        <Group justify="space-between" gap={4} className="secondary">
          {[0, 0.5, 1].map((fraction) => (
            <span key={fraction}>{formatTime(start + fraction * (end - start))}</span>
          ))}
        </Group>
        {lanes.map(([sessionId, name]) => (
          <Fragment key={sessionId}>
            <Clipped text={name} secondary />
            <div className="timeline-track">
              {gaps.map((gap) => (
                <div key={ms(gap.startTime, 0)} className="timeline-gap" style={bar(gap)} title="No records" />
              ))}
              {intervals
                .filter((interval) => interval.sessionId === sessionId)
                .map((interval, index) => (
                  <div
                    // biome-ignore lint/suspicious/noArrayIndexKey: intervals have no ID, and bars have no state
                    key={index}
                    className={isHold(interval) ? "timeline-hold" : "timeline-wait"}
                    data-tone={intervalTone(interval)}
                    data-cached={interval.cached || undefined}
                    style={bar(interval)}
                    title={`${formatTime(interval.startTime)}, ${intervalVerb(interval).toLowerCase()} ${formatDuration(intervalLength(interval, now))}: ${intervalResult(interval)}`}
                  />
                ))}
            </div>
          </Fragment>
        ))}
      </div>
    </Scroll>
  );
}
