import { BrowseService, type ListWaitsResponse } from "@gen/browse_pb";
import { Box, Group } from "@mantine/core";
import { useElementSize, useViewportSize } from "@mantine/hooks";
import { type ReactNode, useState } from "react";
import { Link } from "react-router";
import { useFreezes, useNamespaces, useRead } from "@/api/queries";
import { Elapsed, Since } from "@/components/Age";
import { Advice, BlockerClaims, BlockerWho, Clipped, clientName } from "@/components/cells";
import { type Column, DataTable } from "@/components/DataTable";
import { Footnote, Panel, Tag } from "@/components/layout";
import { RevokeBlockerButton } from "@/components/Revoke";
import { Empty, Loaded } from "@/components/states";
import { formatCount, millis, plural } from "@/lib/format";
import { useLinks, useNamespace } from "@/lib/location";
import { findRootBlockers, type RootBlocker } from "@/lib/waits";

const MAX_WAITS = 200;
const MAX_ROWS = 20;
const LONG_WAIT_MS = 10_000;

const columns: Column<RootBlocker>[] = [
  { title: "Blocker", cell: ({ step }) => <BlockerWho step={step} /> },
  { title: "Holds", cell: ({ step }) => <BlockerClaims step={step} /> },
  { title: "Held for", cell: ({ step }) => <Since age={step.age} /> },
  {
    title: "Blocks",
    cell: ({ blocked, blockedTotal, longestWait }) => (
      <>
        <Tag tone={millis(longestWait) >= LONG_WAIT_MS ? "warning" : "neutral"}>{plural(blockedTotal, "request")}</Tag>{" "}
        for up to <Elapsed age={longestWait} />
        <Box maw={200}>
          <Clipped text={[...blocked].map(clientName).join("; ")} secondary />
        </Box>
      </>
    ),
  },
  { title: "What to do", cell: ({ step }) => <Advice step={step} /> },
  { title: "Action", right: true, cell: ({ step }) => <RevokeBlockerButton step={step} /> },
];

export function BlockingNow() {
  const links = useLinks();
  const { width } = useViewportSize();
  const waits = useRead(BrowseService.method.listWaits, {
    namespace: useNamespace(),
    pageSize: MAX_WAITS,
    sample: true,
  });
  return (
    <Panel
      title="Blocking now"
      description="The holder at the end of each chain of waits, longest wait first"
      actions={
        <>
          <OtherNamespaces />
          <Link to={links.page("/waits")}>All waits</Link>
        </>
      }
    >
      <SteadyHeight key={width}>
        <Loaded read={waits}>{(data) => <Blockers response={data} />}</Loaded>
      </SteadyHeight>
    </Panel>
  );
}

/** Grows with its content but never shrinks, so that the page does not jump as blockers come and go. */
function SteadyHeight({ children }: { children: ReactNode }) {
  const { ref, height } = useElementSize<HTMLDivElement>();
  const [tallest, setTallest] = useState(0);
  if (height > tallest) setTallest(height);
  return (
    <Box mih={tallest}>
      <div ref={ref}>{children}</div>
    </Box>
  );
}

function Blockers({ response: { waits, waitsTotal, incomplete } }: { response: ListWaitsResponse }) {
  const roots = findRootBlockers(waits, useFreezes(useNamespace()));
  const empty =
    waitsTotal > 0 || incomplete ? (
      <Empty title="No blocking holder was found">The requests wait behind others that are not listed here.</Empty>
    ) : (
      <Empty title="Nothing is blocked">
        When a request waits for a lock, the holder that causes the wait appears here.
      </Empty>
    );
  return (
    <>
      <DataTable
        columns={columns}
        rows={roots.slice(0, MAX_ROWS)}
        total={roots.length}
        rowKey={({ key }) => key}
        maxHeight="21rem"
        empty={empty}
      />
      {(waitsTotal > waits.length || incomplete) && (
        <Footnote>
          Based on a sample of {waits.length} of {incomplete && "at least"} {formatCount(waitsTotal)} waits.
        </Footnote>
      )}
    </>
  );
}

/** Points to waits that someone who looks only at the selected namespace would miss. */
function OtherNamespaces() {
  const links = useLinks();
  const selected = useNamespace();
  const others = (useNamespaces().data?.namespaces ?? []).filter(
    ({ name, waiters }) => name !== selected && waiters > 0,
  );
  return (
    <Group gap={6}>
      {others
        .sort((a, b) => Number(b.waiters - a.waiters))
        .slice(0, 3)
        .map(({ name, waiters }) => (
          <Link key={name} to={links.page("/", { ns: name })}>
            <Tag tone="warning">
              {formatCount(waiters)} waiting in {name}
            </Tag>
          </Link>
        ))}
    </Group>
  );
}
