import { Group, Stack, Text, Title } from "@mantine/core";
import { useDocumentTitle } from "@mantine/hooks";
import { Fragment, type ReactNode, useId } from "react";

export type Tone = "neutral" | "info" | "good" | "warning" | "danger";

interface Props {
  title: string;
  description?: ReactNode;
  actions?: ReactNode;
  children: ReactNode;
}

export function Page({ title, description, actions, children }: Props) {
  useDocumentTitle(`${title} · Holdfast`);
  return (
    <Stack gap="md">
      <Group justify="space-between" gap="xs">
        <div className="wrap">
          <Title order={1} fz={20} fw={600}>
            {title}
          </Title>
          <Text component="div" c="dimmed">
            {description}
          </Text>
        </div>
        <Group gap="xs">{actions}</Group>
      </Group>
      {children}
    </Stack>
  );
}

export function Panel({ title, description, actions, children }: Props) {
  const id = useId();
  return (
    <section className="card" aria-labelledby={id}>
      <Group className="panel-header" justify="space-between" gap="xs">
        <Group gap="0 0.6rem" align="baseline" className="wrap">
          <Title order={2} id={id} fz={14} fw={600}>
            {title}
          </Title>
          <span className="secondary">{description}</span>
        </Group>
        {actions && <Group gap="xs">{actions}</Group>}
      </Group>
      {children}
    </section>
  );
}

export function Footnote({ children }: { children: ReactNode }) {
  return <div className="panel-footer secondary">{children}</div>;
}

export function Scroll({ maxHeight, children }: { maxHeight?: string; children: ReactNode }) {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: a region must have focus to be scrolled with the keyboard
    <div className="scroll" tabIndex={0} style={{ maxHeight }}>
      {children}
    </div>
  );
}

export function Tag({ tone = "neutral", title, children }: { tone?: Tone; title?: string; children: ReactNode }) {
  return (
    <span className="tag" data-tone={tone} title={title}>
      {children}
    </span>
  );
}

/** A row of headline numbers. */
export function Figures({ items }: { items: { label: string; value: string; tone?: Tone | false }[] }) {
  return (
    <dl className="card figures">
      {items.map(({ label, value, tone }) => (
        <div key={label}>
          <dt className="secondary">{label}</dt>
          <dd data-tone={tone || undefined}>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

/** A list of labeled values. Empty values are left out. */
export function Properties({ items }: { items: Record<string, ReactNode> }) {
  return (
    <dl className="properties">
      {Object.entries(items)
        .filter(([, value]) => value)
        .map(([label, value]) => (
          <Fragment key={label}>
            <dt>{label}</dt>
            <dd>{value}</dd>
          </Fragment>
        ))}
    </dl>
  );
}
