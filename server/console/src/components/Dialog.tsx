import { Button, Group, Modal, type ModalProps, Stack } from "@mantine/core";
import { useWindowEvent } from "@mantine/hooks";
import { createContext, type ReactNode, type Ref, use, useEffect, useRef, useState } from "react";
import { useBlocker } from "react-router";
import { describeError, isOutcomeUnknown } from "@/api/errors";
import { queryClient } from "@/api/queries";
import { announce, dismiss } from "@/shell/Toast";
import { ErrorNotice, Notice } from "./states";

const DialogContext = createContext({ pending: false, setPending: (_: boolean) => {}, close: () => {} });

type DialogProps = Pick<ModalProps, "opened" | "onClose" | "title" | "size" | "children">;

/** A dialog that makes a change. A request cannot be called back, so the dialog stays open until it is answered. */
export function Dialog({ opened, onClose, children, ...props }: DialogProps) {
  const [pending, setPending] = useState(false);
  const close = () => pending || onClose();
  return (
    <Modal
      {...props}
      opened={opened}
      onClose={close}
      closeOnClickOutside={false}
      closeButtonProps={{ "aria-label": "Close", disabled: pending }}
    >
      {pending && <StayOnPage />}
      <DialogContext value={{ pending, setPending, close: onClose }}>{opened && children}</DialogContext>
    </Modal>
  );
}

function StayOnPage() {
  useBlocker(true);
  useWindowEvent("beforeunload", (event) => event.preventDefault());
  return null;
}

/** The `meta` of a query that a change must not refresh, because a draft is based on it. */
export const SNAPSHOT = { snapshot: true };

/**
 * Sends the change of the surrounding dialog, one at a time. `done` returns the message with which the dialog
 * closes. Without it, the dialog stays open to show `result`.
 */
export function useChange<Input, Result>(send: (input: Input) => Promise<Result>, done?: (result: Result) => string) {
  const { setPending, close } = use(DialogContext);
  const [outcome, setOutcome] = useState<{ result?: Result; error?: Error }>({});
  // State would be too late for the second of two clicks.
  const sending = useRef(false);
  // A dialog disappears with the row that it belongs to.
  const shown = useRef(false);
  useEffect(() => {
    shown.current = true;
    return () => {
      shown.current = false;
    };
  }, []);

  const submit = async (input: Input) => {
    if (sending.current) return;
    sending.current = true;
    setPending(true);
    setOutcome({});
    dismiss(); // the confirmation of an earlier change could be taken for that of this one
    try {
      const result = await send(input);
      setOutcome({ result });
      if (done) announce(done(result));
      if (done && shown.current) close();
    } catch (error) {
      setOutcome({ error: error as Error });
      const { title, message } = isOutcomeUnknown(error) ? UNKNOWN : describeError(error);
      if (!shown.current) announce(`${title}. ${message}`, "red");
      if (!isOutcomeUnknown(error)) return;
    } finally {
      sending.current = false;
      setPending(false);
    }
    void queryClient.invalidateQueries({ predicate: ({ meta }) => !meta?.snapshot });
  };
  return { ...outcome, submit: (input: Input) => void submit(input), reset: () => setOutcome({}) };
}

const UNKNOWN = {
  title: "The outcome is unknown",
  message: "The change may have been made. Closing this dialog does not undo it.",
};

interface FormProps {
  onSubmit: (form: FormData) => void;
  /** The label of the button that submits the form. */
  action: string;
  danger?: boolean;
  disabled?: boolean;
  /** Shows that the form cannot be submitted yet. */
  loading?: boolean;
  /** The error of the last change. */
  error?: Error | null;
  /** What to do if it is unknown whether that change was made. */
  ifUnknown?: string;
  /** A button for the other end of the row. */
  secondary?: ReactNode;
  ref?: Ref<HTMLFormElement>;
  children: ReactNode;
}

/** The fields and the buttons of a dialog. */
export function DialogForm(props: FormProps) {
  const { onSubmit, action, danger, disabled, loading, error, ifUnknown, secondary, ref, children } = props;
  const { pending, close } = use(DialogContext);
  const unknown = isOutcomeUnknown(error);
  return (
    <form
      ref={ref}
      tabIndex={-1}
      onSubmit={(event) => {
        event.preventDefault();
        onSubmit(new FormData(event.currentTarget));
      }}
    >
      <Stack gap="sm">
        <Stack gap="sm" inert={pending}>
          {children}
        </Stack>
        {pending && (
          <Notice tone="info" title="Waiting for the cluster">
            The request has been sent, and cannot be canceled.
          </Notice>
        )}
        {unknown ? (
          <Notice tone="danger" title={UNKNOWN.title}>
            {ifUnknown ?? UNKNOWN.message}
          </Notice>
        ) : (
          <ErrorNotice error={error ?? null} />
        )}
        <DialogButtons>
          {!pending && secondary}
          <Button variant="default" disabled={pending} onClick={close}>
            {unknown ? "Close dialog" : "Cancel"}
          </Button>
          <Button type="submit" color={danger ? "red.9" : undefined} loading={pending || loading} disabled={disabled}>
            {action}
          </Button>
        </DialogButtons>
      </Stack>
    </form>
  );
}

/** Ignores the second click of a double click, which could land on a button of the next step. */
export function DialogButtons({ children }: { children: ReactNode }) {
  return (
    <Group
      justify="flex-end"
      gap="xs"
      onClickCapture={(event) => {
        if (event.detail < 2) return;
        event.preventDefault();
        event.stopPropagation();
      }}
    >
      {children}
    </Group>
  );
}
