import { Page } from "@/components/layout";
import { StatsCharts, StatsCoverage, StatsFigures, useStats, WindowControl } from "@/components/Statistics";
import { Loaded } from "@/components/states";
import { BlockingNow } from "./BlockingNow";
import { TopLists } from "./TopLists";

export function OverviewPage() {
  const stats = useStats();
  return (
    <Page title="Overview" actions={<WindowControl />}>
      <BlockingNow />
      <Loaded read={stats} feature="stats">
        {(data) => (
          <>
            <StatsFigures stats={data} />
            <StatsCharts stats={data} />
            <TopLists stats={data} />
            <StatsCoverage stats={data} />
          </>
        )}
      </Loaded>
    </Page>
  );
}
