import { Page } from "@/components/layout";
import {
  StatsCharts,
  StatsCoverage,
  StatsFigures,
  StatsPercentiles,
  useStats,
  WindowControl,
} from "@/components/Statistics";
import { Loaded } from "@/components/states";
import { BlockingNow } from "./BlockingNow";
import { SuspectedNotice } from "./SuspectedNotice";
import { TopLists } from "./TopLists";

export function OverviewPage() {
  const stats = useStats();
  return (
    <Page title="Overview" actions={<WindowControl />}>
      <SuspectedNotice />
      <BlockingNow />
      <Loaded read={stats} feature="stats">
        {(data) => (
          <>
            <StatsFigures stats={data} />
            <StatsCharts stats={data} />
            <StatsPercentiles stats={data} />
            <TopLists stats={data} />
            <StatsCoverage stats={data} />
          </>
        )}
      </Loaded>
    </Page>
  );
}
