import { type Holder, type Lock, LockService } from "@gen/lock_pb";
import { Button, Group } from "@mantine/core";
import { Link } from "react-router";
import { isPermanent } from "@/api/errors";
import { useRead } from "@/api/queries";
import { Since } from "@/components/Age";
import { ClearButton, describePrefix, FreezeButton, RequestReleaseButton, ThawButton } from "@/components/Controls";
import { Claims, Expiry, Who } from "@/components/cells";
import { DataTable } from "@/components/DataTable";
import { LockPath } from "@/components/LockPath";
import { Page, Panel } from "@/components/layout";
import { RevokeButton } from "@/components/Revoke";
import {
  StatsCharts,
  StatsCoverage,
  StatsFigures,
  StatsPercentiles,
  useStats,
  useWindow,
  WindowControl,
} from "@/components/Statistics";
import { Empty, Loaded, Notice } from "@/components/states";
import { formatDuration, formatPermits, millis, plural, printable } from "@/lib/format";
import { useLinks, useNamespace, useParam } from "@/lib/location";
import { BlockerChain } from "./BlockerChain";
import { Cover } from "./Cover";
import { History } from "./History";
import { Partitions } from "./Partitions";

const MAX_ROWS = 100;

export function LockPage() {
  const [name] = useParam("name");
  const links = useLinks();
  const period = useWindow();
  const read = useRead(LockService.method.getLock, { namespace: useNamespace(), name });
  const hasChildren = read.data?.lock?.holders.some((holder) => holder.implied);
  return (
    <Page
      title={printable(name) || "Lock"}
      description={<LockPath name={name} />}
      actions={
        <>
          {hasChildren && (
            <Button variant="default" component={Link} to={links.page("/locks", { prefix: name })}>
              Browse locks below
            </Button>
          )}
          {read.data &&
            (read.data.lock?.freeze?.prefix === name ? <ThawButton prefix={name} /> : <FreezeButton prefix={name} />)}
          <WindowControl />
        </>
      }
    >
      <Loaded read={read}>
        {({ lock }) =>
          lock && (
            <>
              {lock.coveredBy.length > 0 && <Cover lock={lock} />}
              <Partitions lock={lock} />
              <Holders lock={lock} />
              <Queue lock={lock} />
              {lock.waitersTotal > 0 && <BlockerChain key={name} lock={lock} />}
            </>
          )
        }
      </Loaded>
      {!isPermanent(read.error) && (
        <>
          <History name={name} windowMs={period.seconds * 1000} />
          <LockStatistics name={name} />
        </>
      )}
    </Page>
  );
}

function Holders({ lock }: { lock: Lock }) {
  const minHold = lock.tombstones.find((tombstone) => tombstone.minHold);
  const delay = Math.max(
    0,
    ...lock.tombstones.filter((tombstone) => !tombstone.minHold).map((tombstone) => millis(tombstone.expiresIn)),
  );
  const slotsOf = ({ grant }: Holder) => grant?.claims.find(({ name }) => name === lock.name)?.slots.join(", ");
  return (
    <Panel
      title="Holders"
      description={lock.permits > 0 ? `${formatPermits(lock)} taken` : plural(lock.holdersTotal, "grant")}
    >
      {lock.freeze && (
        <Notice tone="warning" title="Frozen">
          An operator froze {describePrefix(lock.freeze.prefix)}: {printable(lock.freeze.reason)}
        </Notice>
      )}
      {minHold && (
        <Notice tone="neutral" title="Minimum hold">
          Grant {minHold.grantId} has ended, but its locks stay taken for another {formatDuration(minHold.expiresIn)}.{" "}
          <ClearButton name={lock.name} grantId={minHold.grantId} />
        </Notice>
      )}
      {delay > 0 && (
        <Notice tone="warning" title="Lock delay">
          A grant ended uncleanly, so conflicting requests stay blocked for another {formatDuration(delay)}.
        </Notice>
      )}
      <DataTable
        rows={lock.holders.slice(0, MAX_ROWS)}
        total={lock.holdersTotal}
        rowKey={({ grant }) => grant?.id}
        maxHeight="22rem"
        empty={
          <Empty title={lock.coveredBy.length > 0 ? "Covered, but not held directly" : "Nobody holds this name"} />
        }
        columns={[
          { title: "Holder", cell: (holder) => <Who client={holder} /> },
          {
            title: "Holds",
            cell: ({ grant, metadata }) => <Claims claims={grant?.claims} metadata={metadata} cached={grant?.cached} />,
          },
          ...(lock.holders.some(slotsOf) ? [{ title: "Slots", cell: slotsOf }] : []),
          { title: "Held for", cell: ({ age }) => <Since age={age} /> },
          { title: "Expires in", cell: ({ grant }) => <Expiry grant={grant} /> },
          { title: "Fencing token", right: true, cell: ({ grant }) => grant?.token },
          {
            title: "Action",
            right: true,
            cell: ({ sessionId, grant }) => (
              <Group gap="xs" justify="flex-end">
                <RequestReleaseButton sessionId={sessionId} grantId={grant?.id} claims={grant?.claims} />
                <RevokeButton sessionId={sessionId} grantId={grant?.id} claims={grant?.claims} />
              </Group>
            ),
          },
        ]}
      />
    </Panel>
  );
}

function Queue({ lock }: { lock: Lock }) {
  return (
    <Panel title="Queue" description={plural(lock.waitersTotal, "request")}>
      <DataTable
        rows={lock.waiters.slice(0, MAX_ROWS)}
        total={lock.waitersTotal}
        maxHeight="22rem"
        empty={<Empty title="No request is waiting" />}
        columns={[
          { title: "#", cell: ({ position, deferred }) => (deferred ? "Deferred" : position) },
          { title: "Waiter", cell: (waiter) => <Who client={waiter} /> },
          { title: "Wants", cell: ({ claims, metadata }) => <Claims claims={claims} metadata={metadata} /> },
          { title: "Waiting for", cell: ({ age }) => <Since age={age} /> },
          { title: "Times out in", cell: ({ waitLeft }) => formatDuration(waitLeft) },
          { title: "Priority", right: true, cell: ({ priority }) => priority },
        ]}
      />
    </Panel>
  );
}

function LockStatistics({ name }: { name: string }) {
  return (
    <Loaded read={useStats(name)} feature="stats">
      {(stats) => (
        <>
          <StatsFigures stats={stats} />
          <StatsCharts stats={stats} />
          <StatsPercentiles stats={stats} />
          <StatsCoverage stats={stats} />
        </>
      )}
    </Loaded>
  );
}
