import { ClusterService, type GetStatusResponse, type Member, MemberRole } from "@gen/cluster_pb";
import { Button, NativeSelect, Text } from "@mantine/core";
import { useDisclosure } from "@mantine/hooks";
import { useState } from "react";
import { useAllowed } from "@/api/access";
import { call } from "@/api/transport";
import { Dialog, DialogForm, useChange } from "@/components/Dialog";

export function TransferLeadership({ status }: { status: GetStatusResponse }) {
  const [opened, { open, close }] = useDisclosure();
  const followers = status.members.filter((member) => member.role === MemberRole.FOLLOWER);
  if (!useAllowed("operate")) return null;
  return (
    <>
      <Button variant="default" onClick={open} disabled={!status.healthy || followers.length === 0}>
        Transfer leadership…
      </Button>
      <Dialog opened={opened} onClose={close} title="Transfer leadership">
        <TransferForm followers={followers} />
      </Dialog>
    </>
  );
}

function TransferForm({ followers }: { followers: Member[] }) {
  const [nodeId, setNodeId] = useState("");
  const { submit, error } = useChange(
    () => call(ClusterService.method.transferLeadership, { nodeId }),
    ({ leaderId }) => (leaderId ? `Leadership moved to ${leaderId}.` : "Leadership was transferred."),
  );
  const options = followers.map((member) => ({
    value: member.nodeId,
    label: member.nodeId,
    disabled: !member.reachable,
  }));
  return (
    <DialogForm action="Transfer" onSubmit={submit} error={error}>
      <Text>Requests pause briefly during the election. Sessions, grants and queues are preserved.</Text>
      <NativeSelect
        label="New leader"
        data-autofocus
        data={[{ value: "", label: "Let the leader choose" }, ...options]}
        value={nodeId}
        onChange={(event) => setNodeId(event.target.value)}
      />
    </DialogForm>
  );
}
