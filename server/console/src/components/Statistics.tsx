import { timestampMs } from "@bufbuild/protobuf/wkt";
import {
  type DurationStats,
  type GetStatsResponse,
  type LockActivity,
  StatsAccuracy,
  StatsService,
} from "@gen/stats_pb";
import { Center, SegmentedControl, SimpleGrid } from "@mantine/core";
import { Refresh, useRead, useStatus } from "@/api/queries";
import { formatCompact, formatCount, formatDuration, formatTime, millis, NONE } from "@/lib/format";
import { useNamespace, useParam } from "@/lib/location";
import { Chart, type ChartSpec } from "./Chart";
import { type Column, DataTable } from "./DataTable";
import { Figures, Panel } from "./layout";

const WINDOW_SECONDS = new Map([
  ["1m", 60],
  ["5m", 300],
  ["15m", 900],
  ["1h", 3600],
]);

/** The period that statistics and the timeline cover. */
export function useWindow() {
  const [label, set] = useParam("window");
  const seconds = WINDOW_SECONDS.get(label);
  return seconds ? { label, seconds, set } : { label: "5m", seconds: 300, set };
}

export function WindowControl() {
  const { label, set } = useWindow();
  return <SegmentedControl aria-label="Period" data={[...WINDOW_SECONDS.keys()]} value={label} onChange={set} />;
}

export function useStats(prefix = "") {
  const request = { namespace: useNamespace(), prefix, window: { seconds: BigInt(useWindow().seconds) } };
  return useRead(StatsService.method.getStats, { ...request, limit: 5, includeSeries: true }, Refresh.medium);
}

const isTracked = (activity?: LockActivity): activity is LockActivity =>
  activity !== undefined && activity.accuracy !== StatsAccuracy.UNTRACKED;

/** Formats a count or total. It marks a lower bound, and never shows an unknown value as zero (HF-19.4). */
export function qualified(activity: LockActivity | undefined, format: (activity: LockActivity) => string) {
  if (!isTracked(activity)) return NONE;
  return (activity.accuracy === StatsAccuracy.LOWER_BOUND ? "≥ " : "") + format(activity);
}

export function StatsFigures({ stats: { total } }: { stats: GetStatsResponse }) {
  const activity = total?.activity;
  const count = (field: "acquisitions" | "timeouts" | "expirations" | "deadlocks") =>
    qualified(activity, (a) => formatCount(a[field]));
  const contention = activity?.requests
    ? `${Math.round((100 * Number(activity.contended)) / Number(activity.requests))}%`
    : NONE;
  // A node reports statistics even without a quorum, when it cannot know what is held now.
  const now = useStatus().data?.healthy ? total : undefined;
  return (
    <Figures
      items={[
        { label: "Held now", value: now ? formatCount(now.holders) : NONE },
        {
          label: "Waiting now",
          value: now ? formatCount(now.waiters) : NONE,
          tone: Boolean(now?.waiters) && "warning",
        },
        { label: "Acquisitions", value: count("acquisitions") },
        { label: "Contended", value: contention },
        { label: "Timeouts", value: count("timeouts") },
        { label: "Expirations", value: count("expirations") },
        { label: "Deadlocks", value: count("deadlocks") },
      ]}
    />
  );
}

interface Durations {
  label: string;
  count: string;
  stats?: DurationStats;
}

const durationColumns: Column<Durations>[] = [
  { title: "Duration", cell: ({ label }) => label },
  { title: "Count", right: true, cell: ({ count }) => count },
  ...(["p50", "p90", "p99", "max"] as const).map((field) => ({
    title: field,
    right: true,
    cell: ({ stats }: Durations) => formatDuration(stats?.[field]),
  })),
];

/** The percentiles of the whole period, as `holdfast stats` prints them. */
export function StatsPercentiles({ stats }: { stats: GetStatsResponse }) {
  const activity = stats.total?.activity;
  const row = (label: string, field: "waitTime" | "holdTime") => ({
    label,
    count: qualified(activity, (a) => formatCount(a[field]?.count ?? 0)),
    stats: activity?.[field],
  });
  // A cached grant covers many uses, so its length says nothing about theirs.
  const cached = activity?.cachedGrants
    ? [
        {
          label: "Cached grants, not timed",
          count: qualified(activity, (a) => formatCount(a.cachedGrants)),
          stats: undefined,
        },
      ]
    : [];
  return (
    <Panel title="Percentiles" description="Of the waits and holds that ended in this period">
      <DataTable
        columns={durationColumns}
        rows={[row("Wait time", "waitTime"), row("Hold time", "holdTime"), ...cached]}
      />
    </Panel>
  );
}

interface ActivityChart extends ChartSpec {
  series: { label: string; color: string; value: (activity: LockActivity, seconds: number) => number | null }[];
}

const BLUE = "#5c7cfa";
const AMBER = "#d9820b";

const DURATION_STEPS = [1, 2, 5, 10, 20, 50, 100, 200, 500].concat(
  [1000, 60_000].flatMap((unit) => [1, 2, 5, 10, 20, 30].map((count) => count * unit)),
  [1, 2, 6, 12, 24, 120, 720, 8760].map((hours) => hours * 3_600_000),
);

const percentileChart = (title: string, field: "waitTime" | "holdTime"): ActivityChart => ({
  title,
  format: formatDuration,
  steps: DURATION_STEPS,
  series: [
    { label: "p50", color: BLUE, value: (a) => (a[field]?.count ? millis(a[field].p50) : null) },
    { label: "p99", color: AMBER, value: (a) => (a[field]?.count ? millis(a[field].p99) : null) },
  ],
});

const CHARTS: ActivityChart[] = [
  {
    title: "Requests per second",
    format: formatCompact,
    series: [
      { label: "Acquired", color: BLUE, value: (a, seconds) => Number(a.acquisitions) / seconds },
      { label: "Contended", color: AMBER, value: (a, seconds) => Number(a.contended) / seconds },
    ],
  },
  percentileChart("Wait time", "waitTime"),
  percentileChart("Hold time", "holdTime"),
];

// The rate of an interval that has just begun is mostly noise.
const MIN_INTERVAL_SECONDS = 2;

export function StatsCharts({ stats }: { stats: GetStatsResponse }) {
  const points = stats.series.flatMap(({ startTime, endTime, activity }) => {
    if (!startTime || !endTime) return [];
    const time = timestampMs(endTime);
    const seconds = (time - timestampMs(startTime)) / 1000;
    return seconds < MIN_INTERVAL_SECONDS ? [] : { time, seconds, activity };
  });
  const times = points.map(({ time }) => time);
  const values = (chart: ActivityChart) =>
    chart.series.map(({ value }) =>
      points.map(({ activity, seconds }) => (isTracked(activity) ? value(activity, seconds) : null)),
    );
  const total = stats.total?.activity;
  const period = stats.startTime && stats.endTime ? timestampMs(stats.endTime) - timestampMs(stats.startTime) : 0;
  const overall = (chart: ActivityChart) =>
    chart.series.map(({ value }) => (isTracked(total) && period > 0 ? value(total, period / 1000) : null));
  return (
    <SimpleGrid cols={{ base: 1, md: 3 }}>
      {CHARTS.map((chart) => (
        <Panel key={chart.title} title={chart.title}>
          {values(chart)
            .flat()
            .some((value) => value !== null) ? (
            <Chart spec={chart} data={[times, ...values(chart)]} overall={overall(chart)} />
          ) : (
            <Center h={166} c="dimmed">
              No data in this period
            </Center>
          )}
        </Panel>
      ))}
    </SimpleGrid>
  );
}

/** Says what the statistics cover and how accurate they are. */
export function StatsCoverage({ stats }: { stats: GetStatsResponse }) {
  return (
    <div className="secondary">
      Statistics since {formatTime(stats.startTime)} from node {stats.nodeId}. Durations leave out outages. Percentiles
      are approximate.
      {stats.truncated && " This node has no data for the earlier part of the period; another node may."}
      {stats.restricted && " Locks that you may not read are left out."}
      {stats.arrivalTime
        ? ` The namespace came to this cluster at ${formatTime(stats.arrivalTime)}; any earlier activity is left out.`
        : stats.total?.activity?.accuracy !== StatsAccuracy.EXACT && " This name was not tracked for the whole period."}
    </div>
  );
}
