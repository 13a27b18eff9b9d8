import { create, equals } from "@bufbuild/protobuf";
import { type Role, RoleSchema, RuleSchema } from "@gen/auth_pb";
import { Button, Checkbox, Fieldset, Group, Textarea, TextInput } from "@mantine/core";
import { useState } from "react";
import { useIdentity } from "@/api/access";
import { Wrapped } from "@/components/cells";
import { DataTable } from "@/components/DataTable";
import { Footnote, Panel, Properties } from "@/components/layout";
import { type Base, OtherChange, PolicyDialog, PolicyForm, put } from "@/components/PolicyDialog";
import { Rules, ruleKey } from "@/components/Rules";
import { Empty, Notice } from "@/components/states";
import { CLUSTER_ACTIONS, LOCK_ACTIONS, lostAccess } from "@/lib/access";
import { printable } from "@/lib/format";
import { changedSameItem, mergeLists } from "@/lib/merge";

/** Edits the role with the given name, or a new one if the name is empty. */
export function RoleDialog({ name, onClose }: { name: string; onClose: () => void }) {
  return (
    <PolicyDialog title={name ? `Role ${name}` : "New role"} onClose={onClose}>
      {(base, { roles }) => {
        const original = findRole(roles, name);
        return name && !original ? (
          <Empty title="This role has been deleted" />
        ) : (
          <RoleForm base={base} original={original} />
        );
      }}
    </PolicyDialog>
  );
}

const findRole = (roles: Role[], name: string) => roles.find((role) => role.name === name);

const isLockRule = ({ actions }: { actions: string[] }) => actions.some((action) => LOCK_ACTIONS.includes(action));

let lastKey = 0;
const draftOf = (rule = create(RuleSchema, { actions: ["read"] })) => ({
  key: ++lastKey,
  onLocks: isLockRule(rule),
  rule,
});

function RoleForm({ base, original }: { base: Base; original?: Role }) {
  const { policy } = base;
  const role = original && findRole(policy.roles, original.name);
  // The version of the role that the draft is based on.
  const [basis, setBasis] = useState(original);
  const [sameRule, setSameRule] = useState(false);
  const [name, setName] = useState(role?.name ?? "");
  const [subjects, setSubjects] = useState(role?.subjects.join("\n") ?? "");
  const [drafts, setDrafts] = useState(() => role?.rules.map((rule) => draftOf(rule)) ?? []);
  const edited = () => ({
    ...(basis ?? create(RoleSchema)),
    name,
    // Subjects are compared byte for byte, so those that the role already has are not trimmed.
    subjects: subjects
      .split("\n")
      .map((line) => (basis?.subjects.includes(line) ? line : line.trim()))
      .filter(Boolean),
    rules: drafts.map(({ rule }) => rule).filter(({ actions }) => actions.length > 0),
  });
  if (role && basis && !equals(RoleSchema, role, basis)) {
    const mine = edited();
    setBasis(role);
    setSameRule(changedSameItem(basis.rules, mine.rules, role.rules, ruleKey));
    setSubjects(mergeLists(basis.subjects, mine.subjects, role.subjects, String).join("\n"));
    setDrafts(mergeLists(basis.rules, mine.rules, role.rules, ruleKey).map((rule) => draftOf(rule)));
  }
  const nameProblem = !original && policy.roles.some((other) => other.name === name) && "A role with this name exists.";
  return (
    <PolicyForm
      base={base}
      edit={() => ({ ...policy, roles: put(policy.roles, role, edited()) })}
      remove={role && (() => ({ ...policy, roles: policy.roles.filter((other) => other !== role) }))}
      preview={(next) => <Preview name={name} before={policy.roles} after={next.roles} />}
    >
      {original && !(role && equals(RoleSchema, role, original)) && (
        <OtherChange kind="role" deleted={!role}>
          {sameRule && "You both changed the same rule. Remove the version that should not apply."}
          <Properties items={differences(original, role)} />
        </OtherChange>
      )}
      {!original && (
        <TextInput
          label="Name"
          description="Letters, digits, dots, underscores and hyphens."
          required
          pattern="[A-Za-z0-9._\-]{1,128}"
          ref={(input) => input?.setCustomValidity(nameProblem || "")}
          error={nameProblem}
          value={name}
          onChange={(event) => setName(event.target.value)}
        />
      )}
      <Textarea
        label="Subjects"
        description="One per line: token:NAME, cert:COMMON_NAME, spiffe://DOMAIN/PATH, oidc:PROVIDER:SUBJECT or group:PROVIDER:GROUP."
        rows={4}
        spellCheck={false}
        value={subjects}
        onChange={(event) => setSubjects(event.target.value)}
      />
      {drafts.map((draft, index) => {
        const { key, onLocks, rule } = draft;
        const update = (fields: Partial<typeof rule>) =>
          setDrafts(put(drafts, draft, { ...draft, rule: { ...rule, ...fields } }));
        return (
          <Fieldset key={key} legend={`Rule ${index + 1}, on ${onLocks ? "locks" : "the cluster"}`} p="sm" pt={4}>
            <Group gap="sm" align="flex-end">
              <Checkbox.Group aria-label="Actions" value={rule.actions} onChange={(actions) => update({ actions })}>
                <Group gap="sm" mih={30}>
                  {(onLocks ? LOCK_ACTIONS : CLUSTER_ACTIONS).map((action) => (
                    <Checkbox key={action} size="xs" value={action} label={action} />
                  ))}
                </Group>
              </Checkbox.Group>
              {onLocks && (
                <>
                  <TextInput
                    size="xs"
                    flex="1 1 8rem"
                    label="Namespace"
                    placeholder="* for all"
                    required
                    value={rule.namespace}
                    onChange={(event) => update({ namespace: event.target.value })}
                  />
                  <TextInput
                    size="xs"
                    flex="1 1 8rem"
                    label="Prefix"
                    placeholder="All locks"
                    value={rule.prefix}
                    onChange={(event) => update({ prefix: event.target.value })}
                  />
                </>
              )}
              <Button variant="default" ml="auto" onClick={() => setDrafts(drafts.filter((other) => other !== draft))}>
                Remove
              </Button>
            </Group>
          </Fieldset>
        );
      })}
      <Group gap="xs">
        <Button variant="default" onClick={() => setDrafts([...drafts, draftOf()])}>
          Add a lock rule
        </Button>
        <Button
          variant="default"
          onClick={() => setDrafts([...drafts, draftOf(create(RuleSchema, { actions: ["monitor"] }))])}
        >
          Add a cluster rule
        </Button>
      </Group>
    </PolicyForm>
  );
}

function differences(old?: Role, next?: Role) {
  const subjectsOnlyIn = (a?: Role, b?: Role) =>
    printable(a?.subjects.filter((subject) => !b?.subjects.includes(subject)).join(", ") ?? "");
  const rulesOnlyIn = (a: Role | undefined, b: Role | undefined, tone: "good" | "danger") => {
    const rules = a?.rules.filter((rule) => !b?.rules.some((other) => ruleKey(other) === ruleKey(rule))) ?? [];
    return rules.length > 0 && <Rules rules={rules} tone={tone} />;
  };
  return {
    "Role created": !old && next?.name,
    "Role deleted": !next && old?.name,
    "Subjects removed": subjectsOnlyIn(old, next),
    "Subjects added": subjectsOnlyIn(next, old),
    "Rules removed": rulesOnlyIn(old, next, "danger"),
    "Rules added": rulesOnlyIn(next, old, "good"),
  };
}

function Preview({ name, before, after }: { name: string; before: Role[]; after: Role[] }) {
  const old = findRole(before, name);
  const changes = differences(old, findRole(after, name));
  const losses = [...new Set(old?.subjects)]
    .map((subject) => ({ subject, rules: lostAccess(before, after, [subject]) }))
    .filter(({ rules }) => rules.length > 0);
  const me = useIdentity().data;
  const ownLoss = me?.principal ? lostAccess(before, after, [me.principal, ...me.groups]) : [];
  return (
    <>
      <Panel title="What changes">
        {Object.values(changes).some(Boolean) ? <Properties items={changes} /> : <Empty title="Nothing changes" />}
      </Panel>
      <Panel title="What is lost">
        <DataTable
          rows={losses}
          maxHeight="14rem"
          empty={<Empty title="Nobody loses access" />}
          columns={[
            { title: "Subject", cell: ({ subject }) => <Wrapped text={subject} /> },
            { title: "Loses all or part of", cell: ({ rules }) => <Rules rules={rules} tone="danger" /> },
          ]}
        />
        {losses.length > 0 && (
          <Footnote>
            Queued requests that are no longer allowed fail at once. Holders keep their locks. A user may keep access
            through a group.
          </Footnote>
        )}
      </Panel>
      {ownLoss.length > 0 && (
        <>
          <Notice tone="danger" title="This removes your own access">
            You will not be able to undo it. That takes another administrator, or the admin token.
          </Notice>
          <Checkbox required label="Remove my own access" />
        </>
      )}
    </>
  );
}
