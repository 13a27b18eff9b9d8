import type { DescMessage, DescMethodUnary, Message, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import type { GenMessage } from "@bufbuild/protobuf/codegenv2";
import { createConnectQueryKey } from "@connectrpc/connect-query";
import { AdminService } from "@gen/admin_pb";
import { BrowseService } from "@gen/browse_pb";
import { ClusterService } from "@gen/cluster_pb";
import { HistoryService } from "@gen/history_pb";
import type { Stamp } from "@gen/types_pb";
import { hashKey, QueryClient, type QueryKey, useQuery } from "@tanstack/react-query";
import { useEffect, useState } from "react";
import { createStore } from "@/lib/store";
import { credentials } from "./credentials";
import { isPermanent } from "./errors";
import { call } from "./transport";

/** Polling intervals in milliseconds. */
export const Refresh = { fast: 2000, medium: 5000, slow: 30_000, never: false } as const;
type Refresh = (typeof Refresh)[keyof typeof Refresh];

export const paused = createStore(false);

export const queryClient = new QueryClient({
  defaultOptions: {
    // Polling takes the place of retries. A node can be reachable while the browser reports being offline.
    queries: { retry: false, networkMode: "always", gcTime: 0, refetchOnWindowFocus: false },
    mutations: { networkMode: "always", gcTime: 0 },
  },
});

// One user's data must not be shown to the next.
credentials.subscribe(() => {
  if (!credentials.get().token) queryClient.clear();
});

/** How long a call may go without a response before the console warns. It keeps waiting until the call times out. */
const OVERDUE_MS = 3000;

/** Reports whether the call in progress is overdue. `call` identifies it, and is empty if there is none. */
function useOverdue(call: string) {
  const [overdue, setOverdue] = useState("");
  useEffect(() => {
    if (!call) return;
    const timer = setTimeout(() => setOverdue(call), OVERDUE_MS);
    return () => {
      clearTimeout(timer);
      setOverdue("");
    };
  }, [call]);
  return call !== "" && overdue === call;
}

function usePolling<T>(
  queryKey: QueryKey,
  read: (signal: AbortSignal) => Promise<T>,
  interval: (data?: T) => number | false,
) {
  const isPaused = paused.useValue();
  const query = useQuery({
    queryKey,
    queryFn: ({ signal }) => read(signal),
    refetchInterval: ({ state }) => {
      // Every denied call is audited, so polling would flood the audit log.
      if (isPaused || isPermanent(state.error)) return false;
      return state.error ? Refresh.fast : interval(state.data);
    },
    // A hidden tab does not poll, so its data can be of any age.
    refetchOnWindowFocus: ({ state }) => !isPaused && !isPermanent(state.error) && interval(state.data) !== false,
  });
  const overdue = useOverdue(query.isFetching ? hashKey([queryKey, query.dataUpdatedAt]) : "");

  // TanStack Query clears the error of a query without data while it refetches, which would make
  // the error message flicker.
  const [lastError, setLastError] = useState(query.error);
  if (query.error && query.error !== lastError) setLastError(query.error);
  const error = query.isPending && query.errorUpdateCount > 0 ? lastError : query.error;

  const data = isPermanent(error) ? undefined : query.data;
  return {
    data,
    error,
    /** The call in progress has had no response for several seconds. */
    overdue,
    /** `data` may no longer be true, because the attempt to refresh it has failed or is overdue. */
    stale: data !== undefined && (error !== null || overdue),
    readAt: query.dataUpdatedAt,
    isFetching: query.isFetching,
    refetch: query.refetch,
  };
}

/** The state of a read. After a transient error, `data` is the last successful response. */
export type Read<T> = ReturnType<typeof usePolling<T>>;

/** Calls a read method, and repeats the call while the page is visible. */
export function useRead<I extends DescMessage, O extends DescMessage>(
  method: DescMethodUnary<I, O>,
  input: MessageInitShape<I>,
  refresh: Refresh = Refresh.fast,
): Read<MessageShape<O>> {
  const key = createConnectQueryKey({ schema: method, input, cardinality: "finite" });
  return usePolling(
    key,
    (signal) => call(method, input, { signal }),
    () => refresh,
  );
}

export interface Paging {
  page: number;
  previous?: () => void;
  next?: () => void;
}

const MAX_CALLS_PER_PAGE = 25;
const MAX_PAGE_SIZE = 1000;

interface PageOptions<I extends DescMessage, R, Row> {
  rows: (response: R) => Row[];
  size?: number;
  refresh?: Refresh;
  /** Identifies a filter that drops most rows. Calls then ask for the largest pages, so a page can exceed `size`. */
  search?: string;
  /** Request fields that depend on the current time. `key` stands for them in the query key. */
  relative?: { key: number; input: () => MessageInitShape<I> };
}

/**
 * Reads one page of a list. The server bounds its work per call and can return short or empty
 * responses, so a page may take several calls. A change of `input` returns to the first page.
 */
export function usePage<I extends DescMessage, R extends Message & { nextPageToken: string; stamp?: Stamp }, Row>(
  method: DescMethodUnary<I, GenMessage<R>>,
  input: MessageInitShape<I>,
  { rows: rowsOf, size = 50, refresh = Refresh.fast, search, relative }: PageOptions<I, R, Row>,
) {
  const list = hashKey([
    createConnectQueryKey({ schema: method, input, cardinality: "finite" }),
    relative?.key,
    search,
    size,
  ]);
  const [position, setPosition] = useState({ list, tokens: [] as string[] });
  const tokens = position.list === list ? position.tokens : [];

  const readPage = async (signal: AbortSignal) => {
    const request = { ...input, ...relative?.input() };
    const rows: Row[] = [];
    const responses: R[] = [];
    let pageToken = tokens.at(-1) ?? "";
    do {
      const pageSize = search ? MAX_PAGE_SIZE : Math.min(size - rows.length, MAX_PAGE_SIZE);
      const response = await call(method, { ...request, pageToken, pageSize }, { signal });
      responses.push(response);
      rows.push(...rowsOf(response));
      pageToken = response.nextPageToken;
    } while (pageToken && rows.length < size && responses.length < MAX_CALLS_PER_PAGE);
    return { rows, responses, nextPageToken: pageToken, stamp: responses[0]?.stamp };
  };
  // A page that takes many calls is expensive for the node, so it is polled less often.
  const read = usePolling(
    [list, tokens.at(-1)],
    readPage,
    (page) => refresh && refresh * (page?.responses.length ?? 1),
  );

  const nextToken = read.data?.nextPageToken;
  const paging: Paging = {
    page: tokens.length + 1,
    previous: tokens.length > 0 ? () => setPosition({ list, tokens: tokens.slice(0, -1) }) : undefined,
    next: nextToken ? () => setPosition({ list, tokens: [...tokens, nextToken] }) : undefined,
  };
  return [read, paging] as const;
}

export const useStatus = () => useRead(ClusterService.method.getStatus, {});
export const useOutages = () => useRead(HistoryService.method.listOutages, {}, Refresh.medium);
export const useNamespaces = () => useRead(BrowseService.method.listNamespaces, { pageSize: 1000 }, Refresh.medium);

/** The freezes of a namespace, ordered by prefix. The list is empty until it has been read. */
export const useFreezes = (namespace: string) =>
  useRead(AdminService.method.listFreezes, { namespace }, Refresh.medium).data?.freezes ?? [];
