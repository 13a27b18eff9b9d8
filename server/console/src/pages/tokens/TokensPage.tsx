import { timestampMs } from "@bufbuild/protobuf/wkt";
import { type ApiToken, AuthService } from "@gen/auth_pb";
import { Text } from "@mantine/core";
import { use } from "react";
import { useAllowed, useIdentity } from "@/api/access";
import { credentials } from "@/api/credentials";
import { Refresh, usePage } from "@/api/queries";
import { call } from "@/api/transport";
import { Control } from "@/components/Controls";
import { Clipped } from "@/components/cells";
import { actionColumn, type Column, DataTable, Pager } from "@/components/DataTable";
import { Page, Tag } from "@/components/layout";
import { OtherClusters } from "@/components/OtherClusters";
import { AuthenticationOff, Empty, Loaded, Notice, ReadTimeContext } from "@/components/states";
import { lastChange } from "@/lib/clusters";
import { formatDuration, formatTime } from "@/lib/format";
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

export function TokensPage() {
  const mayEdit = useAllowed("admin");
  const identity = useIdentity().data;
  const [read, paging] = usePage(
    AuthService.method.listTokens,
    {},
    { rows: (response) => response.tokens, refresh: Refresh.slow },
  );
  return (
    <Page
      title="API tokens"
      description="A token authenticates as token:NAME, and may do what the roles allow that principal."
      actions={mayEdit && <CreateToken />}
    >
      {identity?.method === "none" && <AuthenticationOff />}
      <OtherClusters page="tokens" />
      <div className="card">
        <Loaded read={read}>
          {({ rows }) => (
            <DataTable
              rows={rows.toSorted((a, b) => a.name.localeCompare(b.name))}
              rowKey={({ id }) => id}
              empty={<Empty title="No API tokens" />}
              columns={[...columns, ...actionColumn<ApiToken>(mayEdit, (token) => <RevokeToken token={token} />)]}
            />
          )}
        </Loaded>
        <Pager paging={paging} />
      </div>
    </Page>
  );
}

function State({ token: { expireTime } }: { token: ApiToken }) {
  const left = (expireTime ? timestampMs(expireTime) : Number.POSITIVE_INFINITY) - use(ReadTimeContext);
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
