import { AuthService } from "@gen/auth_pb";
import { ClusterService, type GetStatusResponse, type Member, MemberRole } from "@gen/cluster_pb";
import { Button, Group, Modal, NativeSelect, Stack, Text } from "@mantine/core";
import { useDisclosure } from "@mantine/hooks";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";
import { queryClient, Refresh, useRead } from "@/api/queries";
import { call } from "@/api/transport";
import { ErrorNotice, Notice } from "@/components/states";
import { announce } from "@/shell/Toast";

export function TransferLeadership({ status }: { status: GetStatusResponse }) {
  const [opened, { open, close }] = useDisclosure();
  const followers = status.members.filter((member) => member.role === MemberRole.FOLLOWER);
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
  const access = useRead(AuthService.method.checkAccess, { action: "operate" }, Refresh.never);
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
      {access.data?.allowed === false && (
        <Notice tone="danger" title="You may not transfer leadership">
          None of your roles allows the operate action.
        </Notice>
      )}
      <ErrorNotice error={transfer.error ?? access.error} />
      <Group justify="flex-end" gap="xs">
        <Button variant="default" onClick={onClose}>
          Cancel
        </Button>
        <Button onClick={() => transfer.mutate()} loading={transfer.isPending} disabled={!access.data?.allowed}>
          Transfer
        </Button>
      </Group>
    </Stack>
  );
}
