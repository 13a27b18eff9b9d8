import { timestampMs } from "@bufbuild/protobuf/wkt";
import { type ApiToken, AuthService } from "@gen/auth_pb";
import { Text, TextInput } from "@mantine/core";
import { use, useMemo, useState } from "react";
import { useAllowed, useIdentity } from "@/api/access";
import { credentials } from "@/api/credentials";
import { Refresh, usePage } from "@/api/queries";
import { call } from "@/api/transport";
import { Control } from "@/components/Controls";
import { Clipped } from "@/components/cells";
import { actionColumn, type Column, DataTable, Pager } from "@/components/DataTable";
import { Page, Panel, Tag } from "@/components/layout";
import { OtherClusters } from "@/components/OtherClusters";
import { AuthenticationOff, Empty, Loaded, Notice, ReadTimeContext } from "@/components/states";
import { lastChange } from "@/lib/clusters";
import { formatCount, formatDuration, formatTime } from "@/lib/format";
import { contains } from "@/lib/search";
import { CreateToken } from "./CreateToken";

// The doctor and the alert warn from the same time on (HF-26.11).
const EXPIRES_SOON_MS = 14 * 86_400_000;

const columns: Column<ApiToken>[] = [
  { title: "Principal", cell: ({ name }) => <Clipped text={`token:${name}`} /> },
  { title: "ID", cell: ({ id }) => <span className="mono">{id}</span> },
  { title: "State", cell: (token) => <State token={token} /> },
  { title: "Created by", cell: ({ createdBy }) => <Clipped text={createdBy} /> },
  { title: "Created", cell: ({ createTime }) => formatTime(createTime) },
  { title: "Expires", cell: ({ expireTime }) => formatTime(expireTime) },
];

const PAGE_SIZE = 50;

const createdAt = ({ createTime }: ApiToken) => (createTime ? timestampMs(createTime) : 0);
const { compare } = new Intl.Collator();
const byNameAndAge = (a: ApiToken, b: ApiToken) => compare(a.name, b.name) || createdAt(a) - createdAt(b);

/** A secret finds its token too, because it contains the ID. */
const matches = ({ id, name, createdBy }: ApiToken, text: string) =>
  contains(text, id) || [`token:${name}`, id, createdBy].some((value) => contains(value, text));

export function TokensPage() {
  const mayEdit = useAllowed("admin");
  const identity = useIdentity().data;
  // The server orders tokens by their random IDs, so all are read. There are at most 20 full responses (HF-15.4).
  const [read] = usePage(
    AuthService.method.listTokens,
    {},
    { rows: (response) => response.tokens, size: Number.MAX_SAFE_INTEGER, search: "all", refresh: Refresh.slow },
  );
  // The search is not in the URL, because it may be a pasted secret.
  const [{ search, page: wanted }, setView] = useState({ search: "", page: 1 });
  const sorted = useMemo(() => read.data?.rows.toSorted(byNameAndAge) ?? [], [read.data]);
  const found = sorted.filter((token) => matches(token, search.trim()));
  const pages = Math.max(1, Math.ceil(found.length / PAGE_SIZE));
  const page = Math.min(wanted, pages);
  const paging = {
    page,
    previous: page > 1 ? () => setView({ search, page: page - 1 }) : undefined,
    next: page < pages ? () => setView({ search, page: page + 1 }) : undefined,
  };
  return (
    <Page
      title="API tokens"
      description="A token authenticates as token:NAME, and may do what the roles allow that principal."
      actions={mayEdit && <CreateToken />}
    >
      {identity?.method === "none" && <AuthenticationOff />}
      <OtherClusters page="tokens" />
      <Panel
        title="Tokens"
        description={
          read.data &&
          (search ? `${formatCount(found.length)} of ${formatCount(sorted.length)}` : formatCount(sorted.length))
        }
        actions={
          <TextInput
            type="search"
            size="xs"
            w={260}
            aria-label="Search tokens"
            placeholder="Search by principal, ID or creator"
            autoComplete="off"
            value={search}
            onChange={(event) => setView({ search: event.target.value, page: 1 })}
          />
        }
      >
        <Loaded read={read}>
          {() => (
            <DataTable
              rows={found.slice((page - 1) * PAGE_SIZE, page * PAGE_SIZE)}
              rowKey={({ id }) => id}
              empty={<Empty title={search ? "No matching tokens" : "No API tokens"} />}
              columns={[...columns, ...actionColumn<ApiToken>(mayEdit, (token) => <RevokeToken token={token} />)]}
            />
          )}
        </Loaded>
        <Pager paging={paging} />
      </Panel>
    </Page>
  );
}

function State({ token: { expireTime } }: { token: ApiToken }) {
  const left = (expireTime ? timestampMs(expireTime) : Number.POSITIVE_INFINITY) - use(ReadTimeContext).readAt;
  if (left <= 0) return <Tag tone="danger">Expired</Tag>;
  if (left < EXPIRES_SOON_MS) return <Tag tone="warning">Expires in {formatDuration(left)}</Tag>;
  return <Tag tone="good">Valid</Tag>;
}

function RevokeToken({ token: { id, name } }: { token: ApiToken }) {
  // The secret of an API token contains its ID.
  const isOwn = credentials.useValue().token?.includes(`_${id}_`);
  return (
    <Control
      label="Revoke"
      danger
      done="The token was revoked."
      run={() => call(AuthService.method.revokeToken, { id }).then(() => lastChange.set({ token: true }))}
    >
      <Text className="wrap">
        Token <span className="mono">{id}</span> of <strong>token:{name}</strong> stops working at once, and cannot be
        restored. Clients that use it lose their sessions and locks, unless they renew them with another token named{" "}
        {name}.
      </Text>
      {isOwn && (
        <Notice tone="danger" title="You are signed in with this token">
          Revoking it signs you out.
        </Notice>
      )}
    </Control>
  );
}
