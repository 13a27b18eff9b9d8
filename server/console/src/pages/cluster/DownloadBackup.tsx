import { BackupService } from "@gen/backup_pb";
import type { GetStatusResponse } from "@gen/cluster_pb";
import { Button, Progress, Stack, Text } from "@mantine/core";
import { useDisclosure } from "@mantine/hooks";
import { useMutation } from "@tanstack/react-query";
import { useEffect, useRef, useState } from "react";
import { describeError, reasonOf } from "@/api/errors";
import { clientOf } from "@/api/transport";
import { Dialog, DialogButtons } from "@/components/Dialog";
import { Notice } from "@/components/states";
import { formatBytes, printable } from "@/lib/format";
import { announce } from "@/shell/Toast";

export function DownloadBackup({ status }: { status: GetStatusResponse }) {
  const [opened, { open, close }] = useDisclosure();
  return (
    <>
      <Button variant="default" onClick={open}>
        Take a backup…
      </Button>
      <Dialog opened={opened} onClose={close} title="Take a backup">
        <BackupForm status={status} onClose={close} />
      </Dialog>
    </>
  );
}

function saveFile(name: string, content: Blob) {
  const link = Object.assign(document.createElement("a"), { href: URL.createObjectURL(content), download: name });
  link.click();
  // The browser reads the URL after the click has returned.
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}

/** A download changes nothing, so unlike a change it can be canceled. */
function BackupForm({ status, onClose }: { status: GetStatusResponse; onClose: () => void }) {
  const [progress, setProgress] = useState(0);
  const running = useRef<AbortController>(undefined);
  useEffect(() => () => running.current?.abort(), []);
  const backup = useMutation({
    // The file is saved only after the stream has ended without an error (HF-21.6).
    mutationFn: async () => {
      running.current = new AbortController();
      setProgress(0);
      const parts: Blob[] = []; // unlike arrays, the browser can move these to disk
      const stream = clientOf(BackupService).saveBackup({}, { signal: running.current.signal, timeoutMs: 0 });
      for await (const part of stream) {
        parts.push(new Blob([part.data.slice()]));
        setProgress(part.progress);
      }
      const name = `holdfast-${new Date().toISOString().replace(/[-:]|\.\d+/g, "")}.hfb`;
      const file = new Blob(parts, { type: "application/octet-stream" });
      saveFile(name, file);
      return `The backup ${name} has ${formatBytes(file.size)}. Check it with holdfast backup verify.`;
    },
    onSuccess: (message) => {
      onClose();
      announce(message);
    },
  });
  return (
    <Stack gap="sm">
      <Text>
        Your browser downloads the cluster's state as a file.{" "}
        {status.backup?.store && "It is not added to the store, which only the schedule writes to."}
      </Text>
      <Notice tone="warning" title="The file has the data of every tenant">
        It is encrypted only if this node has an encryption key.
      </Notice>
      {!status.healthy && (
        <Notice tone="danger" title="A backup needs a quorum">
          Restart or reconnect a majority of the members first.
        </Notice>
      )}
      {backup.isPending && <Progress value={100 * progress} aria-label="Progress of the backup" />}
      {backup.error && (
        <Notice tone="danger" title="No file was saved">
          {reasonOf(backup.error)
            ? printable(describeError(backup.error).message)
            : "The connection failed before the backup was complete."}
        </Notice>
      )}
      <DialogButtons>
        <Button variant="default" onClick={onClose}>
          Cancel
        </Button>
        <Button onClick={() => backup.mutate()} loading={backup.isPending} disabled={!status.healthy}>
          Download
        </Button>
      </DialogButtons>
    </Stack>
  );
}
