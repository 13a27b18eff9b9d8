import { AuthService, type Rule } from "@gen/auth_pb";
import { Group, Stack } from "@mantine/core";
import { Refresh, useIdentity, usePage, useRead } from "@/api/queries";
import { Clipped } from "@/components/cells";
import { DataTable, Pager } from "@/components/DataTable";
import { Page, Panel, Properties, Tag } from "@/components/layout";
import { Empty, Loaded, Notice } from "@/components/states";
import { formatTime, printable } from "@/lib/format";

export function RolesPage() {
  return (
    <Page
      title="Roles"
      description={
        <>
          Who may do what. Change the policy with <code className="mono">holdfast policy</code>.
        </>
      }
    >
      <YourAccess />
      <Policy />
      <Tokens />
    </Page>
  );
}

function ruleScope({ namespace, prefix }: Rule) {
  if (!namespace) return "on the cluster";
  return `on ${prefix || "all locks"} in ${namespace === "*" ? "every namespace" : namespace}`;
}

function Rules({ rules }: { rules: Rule[] }) {
  const distinct = new Map(rules.map((rule) => [`${rule.actions} ${rule.namespace} ${rule.prefix}`, rule]));
  return (
    <Stack gap={4}>
      {[...distinct].map(([key, rule]) => (
        <Group key={key} gap={4} wrap="nowrap">
          {rule.actions.map((action) => (
            <Tag key={action} tone="info">
              {action}
            </Tag>
          ))}
          <Clipped text={ruleScope(rule)} />
        </Group>
      ))}
    </Stack>
  );
}

function YourAccess() {
  return (
    <Panel title="Your access">
      <Loaded read={useIdentity()}>
        {({ principal, groups, roles, expireTime }) =>
          principal ? (
            <Properties
              items={{
                Principal: printable(principal),
                Groups: printable(groups.join(", ")),
                Roles: roles.map(({ name }) => name).join(", ") || "None",
                Allowed: roles.length > 0 && <Rules rules={roles.flatMap(({ rules }) => rules)} />,
                "Token expires": expireTime && formatTime(expireTime),
              }}
            />
          ) : (
            <Notice tone="neutral" title="Authentication is disabled">
              Anyone may do anything. Roles are stored but not enforced.
            </Notice>
          )
        }
      </Loaded>
    </Panel>
  );
}

function Policy() {
  const read = useRead(AuthService.method.getPolicy, {}, Refresh.slow);
  return (
    <Panel title="Policy" description={read.data && `Revision ${read.data.revision}`}>
      <Loaded read={read}>
        {({ policy }) => (
          <DataTable
            rows={policy?.roles ?? []}
            empty={<Empty title="The policy has no roles" />}
            columns={[
              { title: "Role", cell: ({ name }) => <Clipped text={name} /> },
              {
                title: "Subjects",
                cell: ({ subjects }) => subjects.map((subject) => <Clipped key={subject} text={subject} />),
              },
              { title: "Allows", cell: ({ rules }) => <Rules rules={rules} /> },
            ]}
          />
        )}
      </Loaded>
    </Panel>
  );
}

function Tokens() {
  const [read, paging] = usePage(
    AuthService.method.listTokens,
    {},
    { rows: (response) => response.tokens, refresh: Refresh.slow },
  );
  return (
    <Panel title="API tokens">
      <Loaded read={read}>
        {({ rows }) => (
          <DataTable
            rows={rows}
            empty={<Empty title="No API tokens" />}
            columns={[
              { title: "Principal", cell: ({ name }) => <Clipped text={`token:${name}`} /> },
              { title: "ID", cell: ({ id }) => <span className="mono">{id}</span> },
              { title: "Created by", cell: ({ createdBy }) => <Clipped text={createdBy} /> },
              { title: "Created", cell: ({ createTime }) => formatTime(createTime) },
              { title: "Expires", cell: ({ expireTime }) => formatTime(expireTime) },
            ]}
          />
        )}
      </Loaded>
      <Pager paging={paging} />
    </Panel>
  );
}
