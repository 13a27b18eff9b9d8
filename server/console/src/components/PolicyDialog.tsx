import { create, equals } from "@bufbuild/protobuf";
import { AuthService, type Policy, PolicySchema } from "@gen/auth_pb";
import { Button } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactNode, useEffect, useRef, useState } from "react";
import { isPermanent, isRevisionConflict } from "@/api/errors";
import { call } from "@/api/transport";
import { lastChange, reachOf } from "@/lib/clusters";
import { Dialog, DialogForm, SNAPSHOT, useChange } from "./Dialog";
import { ErrorNotice, Loading, Notice } from "./states";

/** The policy on which an edit is based. */
export interface Base {
  policy: Policy;
  revision: bigint;
  reloading: boolean;
  reload: () => void;
}

interface DialogProps {
  title: string;
  onClose: () => void;
  /** `original` is the policy with which the dialog opened. It differs from the base after a reload. */
  children: (base: Base, original: Policy) => ReactNode;
}

/** Reads the policy once, so that polling cannot move an edit to a revision that the user has not seen. */
export function PolicyDialog({ title, onClose, children }: DialogProps) {
  const { data, error, isFetching, refetch } = useQuery({
    queryKey: ["policy to edit"],
    queryFn: ({ signal }) => call(AuthService.method.getPolicy, {}, { signal }),
    meta: SNAPSHOT,
  });
  const policy = data?.policy ?? create(PolicySchema);
  const [original, setOriginal] = useState<Policy>();
  if (data && !original) setOriginal(policy);
  return (
    <Dialog opened onClose={onClose} title={title} size={760}>
      <ErrorNotice error={error} />
      {!data && !error && <Loading />}
      {data &&
        original &&
        children({ policy, revision: data.revision, reloading: isFetching, reload: refetch }, original)}
    </Dialog>
  );
}

interface FormProps {
  base: Base;
  /** Returns the policy with the draft applied. */
  edit: () => Policy;
  /** Returns the policy without the entry. It is absent for a new entry. */
  remove?: () => Policy;
  /** Describes a change. The browser does not submit it until its required inputs are filled in. */
  preview: (next: Policy) => ReactNode;
  children: ReactNode;
}

interface Change {
  policy: Policy;
  expectedRevision: bigint;
}

/** Leads from the fields of an entry to a preview, and saves it if the policy is still at the same revision (HF-21.6). */
export function PolicyForm({ base, edit, remove, preview, children }: FormProps) {
  const [change, setChange] = useState<Change>();
  const [previews, setPreviews] = useState(0);
  // Only the server knows all the rules for a policy.
  const check = useQuery({
    queryKey: ["policy to check", previews],
    queryFn: ({ signal }) => call(AuthService.method.checkPolicy, { policy: change?.policy }, { signal }),
    enabled: change !== undefined,
    meta: SNAPSHOT,
  });
  const save = useChange(
    async (request: Change) => {
      const response = await call(AuthService.method.setPolicy, request);
      lastChange.set(reachOf(base.policy, request.policy));
      return response;
    },
    ({ revision }) => `The policy is at revision ${revision}.`,
  );
  const show = (policy?: Policy) => {
    save.reset();
    setPreviews(previews + 1);
    setChange(policy && { policy, expectedRevision: base.revision });
  };
  const conflict = isRevisionConflict(save.error);
  // Each step replaces the element that has the focus. It must not land on the button that saves.
  const form = useRef<HTMLFormElement>(null);
  // biome-ignore lint/correctness/useExhaustiveDependencies: the focus moves when the step changes
  useEffect(() => form.current?.focus(), [change, conflict]);

  if (!change) {
    const deletion = remove && (
      <Button variant="default" mr="auto" c="var(--danger)" disabled={base.reloading} onClick={() => show(remove())}>
        Delete…
      </Button>
    );
    return (
      <DialogForm
        key="fields"
        ref={form}
        action="Preview"
        loading={base.reloading}
        secondary={deletion}
        onSubmit={() => show(edit())}
      >
        {children}
      </DialogForm>
    );
  }
  if (conflict) {
    const startAgain = () => {
      show();
      base.reload();
    };
    return (
      <DialogForm key="conflict" ref={form} action="Reload the policy" onSubmit={startAgain}>
        <Notice tone="danger" title="Someone else changed the policy">
          Nothing was saved. Reload the policy, and check your change again. Your draft is kept.
        </Notice>
      </DialogForm>
    );
  }
  const refused = isPermanent(check.error);
  return (
    <DialogForm
      key="preview"
      ref={form}
      action="Apply"
      loading={check.isFetching}
      disabled={refused || equals(PolicySchema, change.policy, base.policy)}
      onSubmit={() => save.submit(change)}
      error={refused ? check.error : save.error}
      ifUnknown="The change may have been saved. It is safe to apply it again."
      secondary={
        <Button variant="default" mr="auto" onClick={() => show()}>
          Back
        </Button>
      }
    >
      {!refused && preview(change.policy)}
      {check.error && !refused && (
        <Notice tone="warning" title="The change could not be checked">
          The cluster may still refuse it.
        </Notice>
      )}
    </DialogForm>
  );
}

/** Explains what a reload has brought into the entry that is being edited. */
export function OtherChange({ kind, deleted, children }: { kind: string; deleted: boolean; children: ReactNode }) {
  return deleted ? (
    <Notice tone="warning" title={`Someone else deleted this ${kind}`}>
      Applying your draft creates it again.
    </Notice>
  ) : (
    <Notice tone="warning" title={`Someone else changed this ${kind}`}>
      The form has their change and yours. {children}
    </Notice>
  );
}

/** Returns `list` with `next` in place of `entry`, or at its end if there is no `entry`. */
export const put = <T,>(list: T[], entry: T | undefined, next: T) =>
  entry ? list.map((other) => (other === entry ? next : other)) : [...list, next];
