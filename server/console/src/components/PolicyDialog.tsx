import { create } from "@bufbuild/protobuf";
import { AuthService, type Policy, PolicySchema } from "@gen/auth_pb";
import { Button, Group, Modal, Stack } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";
import { Fragment, type ReactNode, useEffect, useRef, useState } from "react";
import { isRevisionConflict } from "@/api/errors";
import { queryClient } from "@/api/queries";
import { call } from "@/api/transport";
import { lastChange, reachOf } from "@/lib/clusters";
import { announce } from "@/shell/Toast";
import { ErrorNotice, Loading, Notice } from "./states";

/** The policy on which an edit is based. */
export interface Base {
  policy: Policy;
  revision: bigint;
  reloading: boolean;
  reload: () => void;
  close: () => void;
}

interface DialogProps<Entry> {
  title: string;
  onClose: () => void;
  /** Finds the entry that is being edited. A reload discards the draft only if that entry has changed. */
  find: (policy: Policy) => Entry | undefined;
  children: (base: Base, entry?: Entry) => ReactNode;
}

/** Reads the policy once, so that polling cannot move an edit to a revision that the user has not seen. */
export function PolicyDialog<Entry>({ title, onClose, find, children }: DialogProps<Entry>) {
  const { data, error, isFetching, refetch } = useQuery({
    queryKey: ["policy to edit"],
    queryFn: ({ signal }) => call(AuthService.method.getPolicy, {}, { signal }),
  });
  const policy = data?.policy ?? create(PolicySchema);
  const entry = find(policy);
  return (
    <Modal opened onClose={onClose} closeOnClickOutside={false} title={title} size={760}>
      <ErrorNotice error={error} />
      {!data && !error && <Loading />}
      {data && (
        <Fragment key={JSON.stringify(entry, (_, value) => (typeof value === "bigint" ? String(value) : value))}>
          {children({ policy, revision: data.revision, reloading: isFetching, reload: refetch, close: onClose }, entry)}
        </Fragment>
      )}
    </Modal>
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

/** Leads from the fields of an entry to a preview, and saves it if the policy is still at the same revision (HF-21.6). */
export function PolicyForm({ base, edit, remove, preview, children }: FormProps) {
  const [change, setChange] = useState<{ policy: Policy; expectedRevision: bigint }>();
  const save = useMutation({
    mutationFn: (request: typeof change & {}) => call(AuthService.method.setPolicy, request),
    onSuccess: ({ revision }, { policy }) => {
      lastChange.set(reachOf(base.policy, policy));
      base.close();
      announce(`The policy is at revision ${revision}.`);
      void queryClient.invalidateQueries();
    },
  });
  const show = (policy?: Policy) => {
    save.reset();
    setChange(policy && { policy, expectedRevision: base.revision });
  };
  // Each step replaces the element that has the focus. It must not land on the button that saves.
  const form = useRef<HTMLFormElement>(null);
  // biome-ignore lint/correctness/useExhaustiveDependencies: the focus moves when the step changes
  useEffect(() => form.current?.focus(), [change]);
  const conflict = isRevisionConflict(save.error);
  const startAgain = () => {
    show();
    base.reload();
  };
  return (
    <form
      ref={form}
      tabIndex={-1}
      onSubmit={(event) => {
        event.preventDefault();
        if (change) save.mutate(change);
        else show(edit());
      }}
    >
      <Stack gap="sm" key={change ? "preview" : "fields"}>
        {change ? preview(change.policy) : children}
        {conflict ? (
          <Notice tone="danger" title="Someone else changed the policy">
            Nothing was saved. Reload the policy, and check your change again.
          </Notice>
        ) : (
          <ErrorNotice error={save.error} />
        )}
        <Group justify="flex-end" gap="xs">
          {change && !conflict && (
            <Button variant="default" mr="auto" onClick={() => show()}>
              Back
            </Button>
          )}
          {!change && remove && (
            <Button variant="default" mr="auto" c="var(--danger)" onClick={() => show(remove())}>
              Delete…
            </Button>
          )}
          <Button variant="default" onClick={base.close}>
            Cancel
          </Button>
          {conflict ? (
            <Button key="reload" onClick={startAgain}>
              Reload the policy
            </Button>
          ) : (
            <Button
              type="submit"
              loading={save.isPending || base.reloading}
              // A double click must not skip the preview.
              onClick={(event) => event.detail > 1 && event.preventDefault()}
            >
              {change ? "Apply" : "Preview"}
            </Button>
          )}
        </Group>
      </Stack>
    </form>
  );
}

/** Returns `list` with `next` in place of `entry`, or at its end if there is no `entry`. */
export const put = <T,>(list: T[], entry: T | undefined, next: T) =>
  entry ? list.map((other) => (other === entry ? next : other)) : [...list, next];
