import { timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";
import { type GetHistoryResponse, HistoryGapReason, type HistoryInterval, HistoryService } from "@gen/history_pb";
import { Refresh, usePage } from "@/api/queries";
import { Claims, Clipped, Who } from "@/components/cells";
import { type Column, DataTable, Pager } from "@/components/DataTable";
import { Panel, Tag } from "@/components/layout";
import { Empty, Loaded, Notice } from "@/components/states";
import { TimeInput, useTimeParam } from "@/components/TimeInput";
import { formatDuration, formatTime, humanize, NONE } from "@/lib/format";
import { useNamespace } from "@/lib/location";
import { intervalLength, intervalResult, intervalTone, intervalVerb, Timeline } from "./Timeline";

const columnsAt = (now: number): Column<HistoryInterval>[] => [
  { title: "Start", cell: ({ startTime, startEstimated }) => (startEstimated ? "about " : "") + formatTime(startTime) },
  { title: "End", cell: ({ endTime, result }) => (result === "unknown" ? "after " : "") + formatTime(endTime) },
  {
    title: "Duration",
    cell: (interval) => `${intervalVerb(interval)} ${formatDuration(intervalLength(interval, now))}`,
  },
  { title: "Client", cell: (interval) => <Who client={interval} /> },
  { title: "Locks", cell: ({ claims, metadata }) => <Claims claims={claims} metadata={metadata} /> },
  {
    title: "Result",
    cell: (interval) => (
      <>
        <Tag tone={intervalTone(interval)}>{intervalResult(interval)}</Tag>
        <Clipped text={[interval.revokedBy, interval.reason].filter(Boolean).join(": ")} secondary />
      </>
    ),
  },
  { title: "Fencing token", right: true, cell: ({ fencingToken }) => fencingToken || NONE },
];

/** Shows the holds and waits of the last `windowMs`, or those of the second that the user asks about. */
export function History({ name, windowMs }: { name: string; windowMs: number }) {
  const at = useTimeParam("at");
  const instant = at ? { startTime: timestampFromMs(at), endTime: timestampFromMs(at + 999) } : {};
  const [read, paging] = usePage(
    HistoryService.method.getHistory,
    { namespace: useNamespace(), name, subtree: true, ...instant },
    {
      rows: (response) => response.intervals,
      size: 100,
      refresh: Refresh.medium,
      relative: at
        ? undefined
        : { key: windowMs, input: () => ({ startTime: timestampFromMs(Date.now() - windowMs) }) },
    },
  );
  return (
    <Panel
      title="Timeline"
      description={
        at ? `Holds and waits at ${formatTime(at)}` : `Holds and waits of the last ${formatDuration(windowMs)}`
      }
      actions={
        <div className="inline-label">
          <TimeInput param="at" label="At time" />
        </div>
      }
    >
      <Loaded read={read} feature="history">
        {({ rows, responses }) => {
          const incomplete = responses.find((response) => !response.complete);
          const newest = responses[0]?.newestTime;
          const now = newest ? timestampMs(newest) : read.readAt;
          const certain = !incomplete && !paging.next && !paging.previous;
          return (
            <>
              {(paging.next || paging.previous) && (
                <Notice tone="neutral" title="This is one of several pages">
                  Holds and waits on the other pages are not drawn.
                </Notice>
              )}
              {incomplete && <Gaps response={incomplete} />}
              {rows.length > 0 && (
                <Timeline
                  intervals={rows}
                  gaps={incomplete?.gaps ?? []}
                  now={now}
                  notBefore={at ? 0 : read.readAt - windowMs}
                />
              )}
              <DataTable
                rows={rows}
                columns={columnsAt(now)}
                maxHeight="20rem"
                empty={
                  <Empty
                    title={
                      certain
                        ? "Nobody held or waited for this lock in this period"
                        : "No records in this part of the history"
                    }
                  />
                }
              />
            </>
          );
        }}
      </Loaded>
      <Pager paging={paging} />
    </Panel>
  );
}

function Gaps({ response: { gaps, nodeId, openTruncated } }: { response: GetHistoryResponse }) {
  const periods = gaps.map(({ startTime, endTime, reason }) =>
    [
      startTime && `from ${formatTime(startTime)}`,
      endTime && `until ${formatTime(endTime)}`,
      `(${humanize(HistoryGapReason[reason]).toLowerCase()})`,
    ]
      .filter(Boolean)
      .join(" "),
  );
  return (
    <Notice tone="warning" title="This history is incomplete">
      {gaps.length > 0 && `Node ${nodeId} has no records ${periods.join(", ")}. `}
      {gaps.some(({ reason }) => reason !== HistoryGapReason.MOVED && reason !== HistoryGapReason.CLOCK_STEP) &&
        "Another node may have them. "}
      {openTruncated && "The name has too many holders and waiters to examine; open a name further down."}
    </Notice>
  );
}
