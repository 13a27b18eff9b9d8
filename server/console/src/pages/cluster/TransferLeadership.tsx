import { ClusterService, type GetStatusResponse, type Member, MemberRole } from "@gen/cluster_pb";
import { Button, Group, Modal, NativeSelect, Stack, Text } from "@mantine/core";
import { useDisclosure } from "@mantine/hooks";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";
import { useAllowed } from "@/api/access";
import { queryClient } from "@/api/queries";
import { call } from "@/api/transport";
import { ErrorNotice } from "@/components/states";
import { announce } from "@/shell/Toast";

export function TransferLeadership({ status }: { status: GetStatusResponse }) {
  const [opened, { open, close }] = useDisclosure();
  const followers = status.members.filter((member) => member.role === MemberRole.FOLLOWER);
  if (!useAllowed("operate")) return null;
  return (
    <>
      <Button variant="default" onClick={open} disabled={!status.healthy || followers.length === 0}>
        Transfer leadership…
      </Button>
      <Modal opened={opened} onClose={close} title="Transfer leadership">
        <TransferForm followers={followers} onClose={close} />
      </Modal>
    </>
  );
}

function TransferForm({ followers, onClose }: { followers: Member[]; onClose: () => void }) {
  const [nodeId, setNodeId] = useState("");
  const transfer = useMutation({
    mutationFn: () => call(ClusterService.method.transferLeadership, { nodeId }),
    onSuccess: ({ leaderId }) => {
      onClose();
      announce(leaderId ? `Leadership moved to ${leaderId}.` : "Leadership was transferred.");
      void queryClient.invalidateQueries();
    },
  });
  const options = followers.map((member) => ({
    value: member.nodeId,
    label: member.nodeId,
    disabled: !member.reachable,
  }));
  return (
    <Stack gap="sm">
      <Text>Requests pause briefly during the election. Sessions, grants and queues are preserved.</Text>
      <NativeSelect
        label="New leader"
        data-autofocus
        data={[{ value: "", label: "Let the leader choose" }, ...options]}
        value={nodeId}
        onChange={(event) => setNodeId(event.target.value)}
      />
      <ErrorNotice error={transfer.error} />
      <Group justify="flex-end" gap="xs">
        <Button variant="default" onClick={onClose}>
          Cancel
        </Button>
        <Button onClick={() => transfer.mutate()} loading={transfer.isPending}>
          Transfer
        </Button>
      </Group>
    </Stack>
  );
}
