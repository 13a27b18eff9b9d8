import { AuthService, type Role } from "@gen/auth_pb";
import { Button } from "@mantine/core";
import { useState } from "react";
import { useAllowed, useIdentity, useMayOpen } from "@/api/access";
import { Refresh, useRead } from "@/api/queries";
import { Wrapped } from "@/components/cells";
import { actionColumn, DataTable } from "@/components/DataTable";
import { Page, Panel, Properties } from "@/components/layout";
import { OtherClusters } from "@/components/OtherClusters";
import { Rules } from "@/components/Rules";
import { AuthenticationOff, Empty, Loaded } from "@/components/states";
import { allows } from "@/lib/access";
import { formatTime, printable } from "@/lib/format";
import { RoleDialog } from "./RoleDialog";

export function RolesPage() {
  const mayRead = useMayOpen()((rules) => allows(rules, "audit"));
  return (
    <Page title="Roles" description="Who may do what in this cluster.">
      <OtherClusters page="roles" />
      <YourAccess />
      {mayRead && <Policy />}
    </Page>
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
            <AuthenticationOff />
          )
        }
      </Loaded>
    </Panel>
  );
}

function Policy() {
  const read = useRead(AuthService.method.getPolicy, {}, Refresh.slow);
  const mayEdit = useAllowed("admin");
  const [editing, setEditing] = useState<string>();
  return (
    <Panel
      title="Policy"
      description={read.data && `Revision ${read.data.revision}`}
      actions={
        mayEdit && (
          <Button variant="default" onClick={() => setEditing("")}>
            New role…
          </Button>
        )
      }
    >
      <Loaded read={read}>
        {({ policy }) => (
          <DataTable
            rows={policy?.roles ?? []}
            rowKey={({ name }) => name}
            empty={<Empty title="The policy has no roles" />}
            columns={[
              { title: "Role", cell: ({ name }) => <Wrapped text={name} /> },
              {
                title: "Subjects",
                cell: ({ subjects }) => subjects.map((subject) => <Wrapped key={subject} text={subject} />),
              },
              { title: "Allows", cell: ({ rules }) => <Rules rules={rules} /> },
              ...actionColumn<Role>(mayEdit, ({ name }) => (
                <Button variant="default" onClick={() => setEditing(name)}>
                  Edit…
                </Button>
              )),
            ]}
          />
        )}
      </Loaded>
      {editing !== undefined && <RoleDialog name={editing} onClose={() => setEditing(undefined)} />}
    </Panel>
  );
}
