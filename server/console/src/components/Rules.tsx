import { Group, Stack } from "@mantine/core";
import type { RuleFields } from "@/lib/access";
import { printable } from "@/lib/format";
import { Tag, type Tone } from "./layout";

function ruleScope({ namespace, prefix }: RuleFields) {
  if (!namespace) return "on the cluster";
  return `on ${prefix || "all locks"} in ${namespace === "*" ? "every namespace" : namespace}`;
}

export const ruleKey = (rule: RuleFields) => `${rule.actions.toSorted()} ${rule.namespace} ${rule.prefix}`;

export function Rules({ rules, tone = "info" }: { rules: RuleFields[]; tone?: Tone }) {
  return (
    <Stack gap={4}>
      {[...new Map(rules.map((rule) => [ruleKey(rule), rule]))].map(([key, rule]) => (
        <Group key={key} gap={4}>
          {rule.actions.map((action) => (
            <Tag key={action} tone={tone}>
              {action}
            </Tag>
          ))}
          <span className="wrap">{printable(ruleScope(rule))}</span>
        </Group>
      ))}
    </Stack>
  );
}
