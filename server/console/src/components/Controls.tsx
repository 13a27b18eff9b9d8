import { AdminService } from "@gen/admin_pb";
import { Button, NativeSelect, Text, TextInput } from "@mantine/core";
import { useDisclosure } from "@mantine/hooks";
import type { ReactNode } from "react";
import { useAllowed } from "@/api/access";
import { call } from "@/api/transport";
import { printable } from "@/lib/format";
import { useNamespace } from "@/lib/location";
import { Dialog, DialogForm, useChange } from "./Dialog";

interface ControlProps {
  label: string;
  /** Marks an action that cannot be undone. */
  danger?: boolean;
  /** The message that announces success. */
  done: string;
  /** Makes the call. `field` returns the value of one of the form's inputs. */
  run: (field: (name: string) => string) => Promise<unknown>;
  children: ReactNode;
}

/** A button that asks for confirmation in a form. Key it by its target, so that an open form cannot change targets. */
export function Control(props: ControlProps) {
  const [opened, { open, close }] = useDisclosure();
  return (
    <>
      <Button variant="default" c={props.danger ? "var(--danger)" : undefined} onClick={open}>
        {props.label}…
      </Button>
      <Dialog opened={opened} onClose={close} title={props.label}>
        <ControlForm {...props} />
      </Dialog>
    </>
  );
}

function ControlForm({ label, danger, done, run, children }: ControlProps) {
  const { submit, error } = useChange(
    (form: FormData) => run((name) => String(form.get(name)).trim()),
    () => done,
  );
  return (
    <DialogForm action={label} danger={danger} onSubmit={submit} error={error}>
      {children}
    </DialogForm>
  );
}

export const describePrefix = (prefix: string) => printable(prefix) || "the whole namespace";

export function FreezeButton({ prefix }: { prefix: string }) {
  const namespace = useNamespace();
  if (!useAllowed("revoke", namespace, [prefix])) return null;
  return (
    <Control
      key={prefix}
      label="Freeze"
      done="The locks are frozen."
      run={(field) => call(AdminService.method.freeze, { namespace, prefix, reason: field("reason") })}
    >
      <Text>No new lock in {describePrefix(prefix)} is granted until you thaw it. Holders keep their locks.</Text>
      <TextInput name="reason" label="Reason" description="Shown to waiters." required data-autofocus />
    </Control>
  );
}

export function ThawButton({ prefix }: { prefix: string }) {
  const namespace = useNamespace();
  if (!useAllowed("revoke", namespace, [prefix])) return null;
  return (
    <Control
      key={prefix}
      label="Thaw"
      done="The freeze has ended."
      run={() => call(AdminService.method.thaw, { namespace, prefix })}
    >
      <Text>Requests for {describePrefix(prefix)} proceed in their order, unless another freeze applies.</Text>
    </Control>
  );
}

export function ClearButton({ name, grantId }: { name: string; grantId: bigint }) {
  const namespace = useNamespace();
  if (!useAllowed("revoke", namespace, [name])) return null;
  return (
    <Control
      key={grantId}
      label="Clear"
      done="The minimum hold was cleared."
      run={() => call(AdminService.method.clearTombstone, { namespace, name, grantId })}
    >
      <Text>The job can run again at once. Make sure that its previous run has stopped.</Text>
    </Control>
  );
}

const DEADLINES = [
  { value: "", label: "Never" },
  { value: "30", label: "30 seconds" },
  { value: "300", label: "5 minutes" },
  { value: "3600", label: "1 hour" },
];

interface GrantProps {
  sessionId: bigint;
  grantId?: bigint;
  claims?: { name: string }[];
}

export function RequestReleaseButton({ sessionId, grantId, claims }: GrantProps) {
  const names = claims?.map(({ name }) => name);
  if (!useAllowed("revoke", useNamespace(), names)) return null;
  return (
    <Control
      key={grantId}
      label="Request release"
      done="The holder was asked to release the lock."
      run={(field) =>
        call(AdminService.method.requestRelease, {
          sessionId,
          grantId,
          reason: field("reason"),
          revokeAfter: field("seconds") ? { seconds: BigInt(field("seconds")) } : undefined,
        })
      }
    >
      <Text>The request cannot be withdrawn, and its deadline cannot be postponed.</Text>
      <TextInput name="reason" label="Reason" description="Sent to the holder." required data-autofocus />
      <NativeSelect name="seconds" label="Revoke after" data={DEADLINES} />
    </Control>
  );
}
