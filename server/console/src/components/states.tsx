import type { NamespaceHome } from "@gen/errors_pb";
import type { Stamp } from "@gen/types_pb";
import { Button, Center, Code, Loader, Stack, Text } from "@mantine/core";
import { createContext, type ReactNode } from "react";
import { useLocation } from "react-router";
import { describeError, homeOf, isFeatureOff } from "@/api/errors";
import type { Read } from "@/api/queries";
import type { ReadTime } from "@/lib/clock";
import { formatTime, printable } from "@/lib/format";
import { ClusterLink } from "./ClusterLink";
import type { Tone } from "./layout";

/** When the surrounding data was read. Ages in a response are relative to this time. */
export const ReadTimeContext = createContext<ReadTime>({ readAt: 0 });

export function readTimeOf<T>({ data, readAt }: Read<T>): ReadTime {
  return { readAt, clusterMs: (data as { stamp?: Stamp } | undefined)?.stamp?.timeMs };
}

export function Loading() {
  return (
    <Center p="xl">
      <Loader size="sm" role="status" aria-label="Loading" />
    </Center>
  );
}

/** Wraps a message from the server, and shows its parts in backquotes as code. */
export function Prose({ text }: { text: string }) {
  const parts = printable(text).split("`");
  // biome-ignore lint/suspicious/noArrayIndexKey: the parts have no identity but their position
  return <span className="wrap">{parts.map((part, i) => (i % 2 ? <Code key={i}>{part}</Code> : part))}</span>;
}

export function Empty({ title, action, children }: { title: string; action?: ReactNode; children?: ReactNode }) {
  return (
    <Stack align="center" ta="center" gap={6} p="lg" className="wrap">
      <Text fw={500}>{title}</Text>
      {children && (
        <Text c="dimmed" maw={560}>
          {children}
        </Text>
      )}
      {action}
    </Stack>
  );
}

export function Notice({ tone, title, children }: { tone: Tone; title: string; children?: ReactNode }) {
  return (
    <div className="notice" data-tone={tone} role={tone === "danger" ? "alert" : "status"}>
      <strong>{title}.</strong> {children}
    </div>
  );
}

export function ErrorNotice({ error }: { error: Error | null }) {
  if (!error) return null;
  const { title, message } = describeError(error);
  return (
    <Notice tone="danger" title={title}>
      <Prose text={message} />
    </Notice>
  );
}

function HomeLink({ home }: { home: NamespaceHome }) {
  const { pathname, search } = useLocation();
  const params = new URLSearchParams(search);
  params.set("ns", home.namespace);
  return (
    <ClusterLink
      endpoints={home.endpoints}
      to={`${pathname}?${params}`}
      label={`Open this page in cluster ${home.cluster}`}
    />
  );
}

/** Shows that a read is loading, has failed or is out of date. It renders nothing otherwise. */
export function ReadState<T>({ read }: { read: Read<T> }) {
  const { title, message } = describeError(read.error);
  const home = homeOf(read.error);
  if (home) return <Empty title={title} action={<HomeLink home={home} />} />;
  if (read.stale)
    return (
      <Notice tone="warning" title={read.error ? title : "Waiting for the node"}>
        Showing data from {formatTime(read.readAt)}.
      </Notice>
    );
  if (!read.error) return read.data ? null : <Loading />;
  return (
    <Empty
      title={title}
      action={
        <Button variant="default" onClick={() => read.refetch()}>
          Try again
        </Button>
      }
    >
      <Prose text={message} />
    </Empty>
  );
}

export function AuthenticationOff() {
  return (
    <Notice tone="neutral" title="Authentication is off">
      Anyone may do anything. Roles and API tokens are stored but not enforced. To turn it on, give every node
      --admin-token-file.
    </Notice>
  );
}

/** The title and the explanation of each feature that a node can run without (HF-21.7). */
const FEATURES = {
  audit: [
    "The audit log is off on this node",
    "It is on by default only with authentication. Restart the node with --audit-enabled to record actions from then on.",
  ],
  history: [
    "History is off on this node",
    "Restart the node without --history-enabled=false to record who holds and waits for each lock from then on.",
  ],
  stats: [
    "Statistics are off on this node",
    "Restart the node without --stats-enabled=false to see charts, the busiest locks and lock order inversions.",
  ],
} as const;

interface LoadedProps<T> {
  read: Read<T>;
  /** The optional feature that the read depends on. */
  feature?: keyof typeof FEATURES;
  children: (data: T) => ReactNode;
}

/** Renders the data of a read together with its state. */
export function Loaded<T>({ read, feature, children }: LoadedProps<T>) {
  if (feature && isFeatureOff(read.error)) return <Empty title={FEATURES[feature][0]}>{FEATURES[feature][1]}</Empty>;
  return (
    <ReadTimeContext value={readTimeOf(read)}>
      <ReadState read={read} />
      {read.data && children(read.data)}
    </ReadTimeContext>
  );
}
