import { Affix, Notification } from "@mantine/core";
import { createStore } from "@/lib/store";

const message = createStore({ text: "", color: "" });
let timer: number | undefined;

export const dismiss = () => message.set({ text: "", color: "" });

/** Reports the outcome of an action for ten seconds. */
export function announce(text: string, color: "green" | "red" = "green") {
  message.set({ text, color });
  window.clearTimeout(timer);
  timer = window.setTimeout(dismiss, 10_000);
}

export function Toast() {
  const { text, color } = message.useValue();
  return (
    <Affix position={{ bottom: 16, right: 16 }}>
      {text && (
        <Notification
          color={color}
          withBorder
          title={text}
          onClose={dismiss}
          closeButtonProps={{ "aria-label": "Dismiss" }}
        />
      )}
    </Affix>
  );
}
