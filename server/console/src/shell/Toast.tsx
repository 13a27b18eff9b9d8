import { Affix, Notification } from "@mantine/core";
import { createStore } from "@/lib/store";

const message = createStore("");
let timer: number | undefined;

/** Confirms an action for ten seconds. */
export function announce(text: string) {
  message.set(text);
  window.clearTimeout(timer);
  timer = window.setTimeout(() => message.set(""), 10_000);
}

export function Toast() {
  const text = message.useValue();
  return (
    <Affix position={{ bottom: 16, right: 16 }}>
      {text && (
        <Notification
          color="green"
          withBorder
          title={text}
          onClose={() => message.set("")}
          closeButtonProps={{ "aria-label": "Dismiss" }}
        />
      )}
    </Affix>
  );
}
