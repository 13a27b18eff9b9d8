import type { WaitStep } from "@gen/lock_pb";
import { type Claim, type Grant, Mode } from "@gen/types_pb";
import { Group } from "@mantine/core";
import { createContext, use } from "react";
import { Link } from "react-router";
import { formatDuration, humanize, plural, printable, REDACTED } from "@/lib/format";
import { useLinks } from "@/lib/location";
import { findMatch } from "@/lib/search";
import { isDeclaration, isFreeze, isGracePeriod, isQueued, isTombstone } from "@/lib/waits";
import { Tag } from "./layout";

/** The search whose results are being shown. */
export const QueryContext = createContext("");

/** Shows text that a client chose on one line, and all of it on hover. Text that a search matched is not cut. */
export function Clipped({ text, secondary, to }: { text: string; secondary?: boolean; to?: string }) {
  const found = findMatch(text, use(QueryContext));
  if (!text) return null;
  const safe = printable(text);
  const content = found ? (
    <>
      {printable(found.before)}
      <mark>{printable(found.match)}</mark>
      {printable(found.after)}
    </>
  ) : (
    safe
  );
  return (
    <div className={`${found ? "matched wrap" : "clip"}${secondary ? " secondary" : ""}`} title={safe}>
      {to ? <Link to={to}>{content}</Link> : content}
    </div>
  );
}

/** Shows untrusted text in full, for a value whose end may be all that tells it from another. */
export function Wrapped({ text }: { text: string }) {
  return (
    <div className="wrap" style={{ minWidth: "8rem", maxWidth: "18rem" }}>
      {printable(text)}
    </div>
  );
}

export function LockLink({ name, label = name }: { name: string; label?: string }) {
  const links = useLinks();
  if (name === REDACTED) return <Tag title="You may not read this lock">Hidden lock</Tag>;
  return <Clipped text={label} to={links.lock(name)} />;
}

const MODES: Record<Mode, string> = {
  [Mode.UNSPECIFIED]: "",
  [Mode.INTENTION_SHARED]: "IS",
  [Mode.INTENTION_EXCLUSIVE]: "IX",
  [Mode.SHARED]: "Shared",
  [Mode.SHARED_INTENTION_EXCLUSIVE]: "SIX",
  [Mode.EXCLUSIVE]: "Exclusive",
};

export function ModeTag({ mode }: { mode: Mode }) {
  return MODES[mode] && <Tag title={humanize(Mode[mode])}>{MODES[mode]}</Tag>;
}

/** Marks a grant that its client can reuse, so that its age is not taken for the length of one use. */
export function CachedTag({ cached }: { cached?: boolean }) {
  return cached && <Tag title="The client keeps the grant between uses, and may be idle">Cached</Tag>;
}

const MAX_CLAIMS = 3;

/** The locks of a grant or request, followed by its metadata. */
export function Claims({
  claims = [],
  metadata = "",
  cached,
  all,
}: {
  claims?: Pick<Claim, "name" | "mode" | "take">[];
  metadata?: string;
  cached?: boolean;
  all?: boolean;
}) {
  const shown = all ? claims : claims.slice(0, MAX_CLAIMS);
  return (
    <>
      {shown.map(({ name, mode, take }, index) => (
        <Group key={name === REDACTED ? `$${index}` : name} gap={6} wrap="nowrap">
          <LockLink name={name} />
          {take > 0 ? <Tag>{plural(take, "permit")}</Tag> : <ModeTag mode={mode} />}
          <CachedTag cached={cached} />
        </Group>
      ))}
      {claims.length > shown.length && <div className="secondary">and {claims.length - shown.length} more</div>}
      <Clipped text={metadata} secondary />
    </>
  );
}

/** The fields with which the API's messages describe a client. */
export interface Client {
  sessionId: bigint;
  sessionMetadata?: string;
  principal?: string;
  owner?: string;
}

export const clientName = (client: Client) => client.sessionMetadata?.trim() || `Session ${client.sessionId}`;

/** Describes a client, and links to its session. */
export function Who({ client }: { client?: Client }) {
  const links = useLinks();
  if (!client?.sessionId) return <Tag title="You may not read this client's lock">Hidden client</Tag>;
  return (
    <>
      <Clipped text={clientName(client)} to={links.session(client.sessionId)} />
      <Clipped
        text={[client.principal, client.owner && `owner ${client.owner}`].filter(Boolean).join(" · ")}
        secondary
      />
    </>
  );
}

/** The time until a grant's first deadline, and whether the holder can extend it. */
export function Expiry({ grant }: { grant?: Grant }) {
  if (!grant?.deadlines) return null;
  const { sessionMs, leaseMs, maxHoldMs } = grant.deadlines;
  const final = maxHoldMs > 0 && [sessionMs, leaseMs].every((deadline) => !deadline || deadline >= maxHoldMs);
  return (
    <>
      <div>{formatDuration(grant.expiresIn)}</div>
      <div className="secondary">
        {grant.releaseRequested?.deadlineMs ? "revocation pending" : final ? "maximum hold time" : "unless renewed"}
      </div>
      {grant.releaseRequested && <Tag tone="warning">Release requested</Tag>}
      {grant.releaseRequested?.reason && <Clipped text={grant.releaseRequested.reason} />}
    </>
  );
}

export function BlockerWho({ step }: { step: WaitStep }) {
  if (isGracePeriod(step)) return <div>The grace period of the cluster</div>;
  if (isTombstone(step)) return <div>A grant that has ended</div>;
  if (isFreeze(step)) return <Clipped text={`Freeze: ${step.blocker?.reason}`} />;
  return <Who client={step.blocker && { ...step, ...step.blocker }} />;
}

export function BlockerClaims({ step }: { step: WaitStep }) {
  return (
    <Claims
      claims={step.claims.length > 0 ? step.claims : step.blocker && [step.blocker]}
      metadata={step.metadata}
      cached={step.blocker?.cached}
    />
  );
}

function diagnose(step: WaitStep) {
  if (step.blocker?.name === REDACTED) return ["neutral", "Unknown", "Ask someone who may read the lock"] as const;
  if (isTombstone(step))
    return ["neutral", "Still taken", `Clears itself in ${formatDuration(step.lockDelay)}`] as const;
  if (isGracePeriod(step))
    return ["neutral", "Grace period", `Ends in ${formatDuration(step.blocker?.expiresIn)}`] as const;
  if (isFreeze(step)) return ["warning", "Frozen", "Thaw it on the Locks page"] as const;
  if (step.sessionAtRisk)
    return ["danger", "Not renewing", `Wait ${formatDuration(step.sessionExpiresIn)} for it to expire`] as const;
  if (isDeclaration(step)) return ["info", "Declared job", "Goes first to avoid a deadlock"] as const;
  if (isQueued(step)) return ["neutral", "Ahead in queue", "Will be served first"] as const;
  if (step.waiting) return ["warning", "Also waiting", "Resolve its own wait first"] as const;
  return ["info", "Session active", "Check the client, or revoke"] as const;
}

/** The state of a blocker, and what an operator can do about it. */
export function Advice({ step }: { step: WaitStep }) {
  const [tone, state, advice] = diagnose(step);
  return (
    <>
      <Tag tone={tone}>{state}</Tag>
      <div className="secondary">{advice}</div>
    </>
  );
}
