import { CloseButton, TextInput } from "@mantine/core";
import { useState } from "react";
import { localDateTime } from "@/lib/format";
import { useParam } from "@/lib/location";

const MAX_TIME = Date.UTC(9999, 0);

function parseTime(text: string) {
  const time = Date.parse(text);
  return time > 0 && time < MAX_TIME ? time : undefined;
}

/** Reads a time from the URL, in milliseconds since the epoch. */
export const useTimeParam = (param: string) => parseTime(useParam(param)[0]);

/** Edits a time in the browser's zone. The URL has it in UTC, so that a link means the same everywhere. */
export function TimeInput({ param, label }: { param: string; label: string }) {
  const [, setParam] = useParam(param);
  const time = useTimeParam(param);
  const [draft, setDraft] = useState<string>();
  return (
    <TextInput
      type="datetime-local"
      step={1}
      size="xs"
      label={label}
      value={draft ?? (time ? localDateTime(time) : "")}
      onBlur={() => setDraft(undefined)}
      onChange={({ target }) => {
        const next = parseTime(target.value);
        setDraft(target.value);
        setParam(next ? new Date(next).toISOString() : "");
      }}
      rightSection={time && <CloseButton size="sm" aria-label="Clear the time" onClick={() => setParam("")} />}
    />
  );
}
