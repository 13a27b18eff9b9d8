import { create } from "@bufbuild/protobuf";
import { type Quota, QuotaSchema } from "@gen/auth_pb";
import { BrowseService } from "@gen/browse_pb";
import { NativeSelect, SimpleGrid, TextInput } from "@mantine/core";
import { useState } from "react";
import { Refresh, usePage } from "@/api/queries";
import { Clipped } from "@/components/cells";
import { DataTable, Pager } from "@/components/DataTable";
import { Footnote, Panel } from "@/components/layout";
import { type Base, OtherChange, PolicyDialog, PolicyForm, put } from "@/components/PolicyDialog";
import { Empty, Loaded } from "@/components/states";
import { printable } from "@/lib/format";
import { changedLimits, effectiveQuota, findQuota, LIMITS, type LimitField, type QuotaSubject } from "@/lib/quotas";

const describe = ({ namespace, principal }: QuotaSubject) =>
  namespace ? `namespace ${namespace}` : `principal ${printable(principal) || "(anonymous)"}`;

/** Edits the quota of a subject, or a new one. */
export function QuotaDialog({ subject, onClose }: { subject: QuotaSubject | "new"; onClose: () => void }) {
  const isNew = subject === "new";
  return (
    <PolicyDialog title={isNew ? "New quota" : `Quota of ${describe(subject)}`} onClose={onClose}>
      {(base, { quotas }) => {
        const original = isNew ? undefined : findQuota(quotas, subject);
        return isNew || original ? (
          <QuotaForm base={base} original={original} />
        ) : (
          <Empty title="This quota has been deleted" />
        );
      }}
    </PolicyDialog>
  );
}

const KINDS = [
  { value: "namespace", label: "Namespace" },
  { value: "principal", label: "Principal" },
];

/** The browser accepts 10.000 as the integer 10, although its author may mean ten thousand. */
const limitProblem = (text = "") => (/[.e]/i.test(text) ? "Must be an integer, without a point or an exponent" : "");

/** The draft has only the limits that were typed, so after a reload the others have their current values. */
function QuotaForm({ base, original }: { base: Base; original?: Quota }) {
  const { policy } = base;
  const quota = original && findQuota(policy.quotas, original);
  const [kind, setKind] = useState("namespace");
  const [name, setName] = useState("");
  const [typed, setTyped] = useState<Partial<Record<LimitField, string>>>({});
  const entry = quota ?? original ?? create(QuotaSchema, { [kind]: name.trim() });
  const edited = () => {
    const next = { ...entry };
    for (const { field } of LIMITS) {
      const text = typed[field];
      if (text === undefined) continue;
      if (field === "maxBytes") next[field] = BigInt(Number(text));
      else next[field] = Number(text);
    }
    return next;
  };
  const nameProblem = !original && findQuota(policy.quotas, entry) && `This ${kind} has a quota. Edit that one.`;
  const theirs = LIMITS.filter(({ field }) => original && original[field] !== entry[field]);
  const describeTheirs = ({ field, title, format }: (typeof LIMITS)[number]) => {
    const replaced = edited()[field] !== entry[field] ? ", which your value replaces" : "";
    return `They set ${title} to ${entry[field] ? format(BigInt(entry[field])) : "its default"}${replaced}.`;
  };
  const type = (field: LimitField, text: string) =>
    setTyped({ ...typed, [field]: text === String(entry[field] || "") ? undefined : text });
  return (
    <PolicyForm
      base={base}
      edit={() => ({ ...policy, quotas: put(policy.quotas, quota, edited()) })}
      remove={quota && (() => ({ ...policy, quotas: policy.quotas.filter((other) => other !== quota) }))}
      preview={(next) => <Preview subject={entry} before={policy.quotas} after={next.quotas} />}
    >
      {original && (!quota || theirs.length > 0) && (
        <OtherChange kind="quota" deleted={!quota}>
          {theirs.map(describeTheirs).join(" ")}
        </OtherChange>
      )}
      {!original && (
        <SimpleGrid cols={2}>
          <NativeSelect label="Applies to" data={KINDS} value={kind} onChange={(e) => setKind(e.target.value)} />
          <TextInput
            label="Name"
            placeholder="* for the default"
            required
            ref={(input) => input?.setCustomValidity(nameProblem || "")}
            error={nameProblem}
            value={name}
            onChange={(event) => setName(event.target.value)}
          />
        </SimpleGrid>
      )}
      <SimpleGrid cols={{ base: 2, sm: 4 }}>
        {LIMITS.map(({ field, title }) => (
          <TextInput
            key={field}
            type="number"
            min={1}
            max={field === "maxBytes" ? Number.MAX_SAFE_INTEGER : 2 ** 32 - 1}
            label={field === "maxBytes" ? `${title} in bytes` : title}
            placeholder={field === "burst" ? "As the rate" : "Unlimited"}
            ref={(input) => input?.setCustomValidity(limitProblem(typed[field]))}
            error={limitProblem(typed[field])}
            value={typed[field] ?? String(entry[field] || "")}
            onChange={(event) => type(field, event.target.value)}
          />
        ))}
      </SimpleGrid>
    </PolicyForm>
  );
}

function Preview({ subject, before, after }: { subject: QuotaSubject; before: Quota[]; after: Quota[] }) {
  const [usage, paging] = usePage(
    BrowseService.method.listQuotaUsage,
    {},
    {
      rows: (response) =>
        response.usage.flatMap((user) =>
          changedLimits(before, after, user)
            .map((limit) => ({ ...limit, user, used: limit.usage ? user[limit.usage] : 0n }))
            .filter(({ used, to }) => to > 0 && used >= to),
        ),
      search: "reached limits",
      refresh: Refresh.never,
    },
  );
  const deleted = !findQuota(after, subject);
  const inherits = effectiveQuota(deleted ? after : before, subject);
  const note = deleted
    ? `The quota is deleted, so ${inherits ? "the default (*) applies" : "no limit applies"}.`
    : inherits &&
      !findQuota(before, subject) &&
      "This quota replaces the default (*), including the limits left empty.";
  return (
    <>
      <Panel title="What changes" description={`For ${describe(subject)}`}>
        <DataTable
          rows={changedLimits(before, after, subject)}
          empty={<Empty title="No limit changes" />}
          columns={[
            { title: "Limit", cell: ({ title }) => title },
            { title: "Now", right: true, cell: ({ from, format }) => (from ? format(from) : "Unlimited") },
            { title: "Afterwards", right: true, cell: ({ to, format }) => (to ? format(to) : "Unlimited") },
          ]}
        />
        {note && <Footnote>{note}</Footnote>}
      </Panel>
      <Panel title="What is lost" description="Clients at a new limit keep what they have, but are refused more">
        <Loaded read={usage}>
          {({ rows }) => (
            <DataTable
              rows={rows}
              maxHeight="14rem"
              empty={<Empty title={paging.next ? "No match so far" : "Nobody has reached a new limit"} />}
              columns={[
                { title: "Applies to", cell: ({ user }) => <Clipped text={describe(user)} /> },
                { title: "Limit", cell: ({ title }) => title },
                { title: "In use", right: true, cell: ({ used, to, format }) => `${format(used)} of ${format(to)}` },
              ]}
            />
          )}
        </Loaded>
        <Pager paging={paging} />
        <Footnote>Current rates and watches are not compared.</Footnote>
      </Panel>
    </>
  );
}
