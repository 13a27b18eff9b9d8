import { TextInput, type TextInputProps } from "@mantine/core";
import { useEffect, useState } from "react";
import { queryClient } from "@/api/queries";
import { useParam } from "@/lib/location";

/** Edits a URL parameter. It applies on Enter or blur, because the server rejects half-typed names. */
export function FilterInput({ param, ...props }: { param: string } & TextInputProps) {
  const [value, setValue] = useParam(param);
  const [draft, setDraft] = useState(value);
  useEffect(() => setDraft(value), [value]);
  const apply = () => {
    if (draft.trim() !== value) setValue(draft.trim());
  };
  return (
    <TextInput
      size="xs"
      {...props}
      value={draft}
      onChange={(event) => setDraft(event.target.value)}
      onBlur={apply}
      onKeyDown={(event) => {
        if (event.key !== "Enter") return;
        // Searches are not polled, so repeating one must read it again.
        if (draft.trim() === value) queryClient.invalidateQueries();
        apply();
      }}
    />
  );
}
