import { AuthService, type CreateTokenResponse } from "@gen/auth_pb";
import { Button, Code, CopyButton, Group, Modal, NativeSelect, Stack, TextInput } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";
import { queryClient, Refresh, useRead } from "@/api/queries";
import { call } from "@/api/transport";
import { Properties } from "@/components/layout";
import { ErrorNotice, Notice } from "@/components/states";
import { rolesOf } from "@/lib/access";
import { formatTime, plural } from "@/lib/format";

const LIFETIMES = [1, 7, 30, 90, 365].map((days) => ({ value: String(days * 86_400), label: plural(days, "day") }));

/** The secret exists only in the result of the mutation, which is discarded when the dialog closes (HF-21.6). */
export function CreateToken() {
  const [opened, setOpened] = useState(false);
  const creation = useMutation({
    mutationFn: (form: FormData) =>
      call(AuthService.method.createToken, {
        name: String(form.get("name")).trim(),
        ttl: { seconds: BigInt(String(form.get("seconds"))) },
      }),
    onSettled: () => void queryClient.invalidateQueries(),
  });
  const close = () => {
    if (creation.isPending) return; // nobody would see the secret
    setOpened(false);
    creation.reset();
  };
  return (
    <>
      <Button variant="default" onClick={() => setOpened(true)}>
        Create token…
      </Button>
      <Modal opened={opened} onClose={close} closeOnClickOutside={false} title="Create token" size="lg">
        {creation.data ? (
          <Secret response={creation.data} onClose={close} />
        ) : (
          <form
            onSubmit={(event) => {
              event.preventDefault();
              creation.mutate(new FormData(event.currentTarget));
            }}
          >
            <Stack gap="sm">
              <TextInput
                name="name"
                label="Name"
                description="To replace a token, use its name. Clients can then switch and keep their sessions."
                autoComplete="off"
                required
                data-autofocus
              />
              <NativeSelect name="seconds" label="Lifetime" data={LIFETIMES} defaultValue={90 * 86_400} />
              <ErrorNotice error={creation.error} />
              <Group justify="flex-end" gap="xs">
                <Button variant="default" onClick={close}>
                  Cancel
                </Button>
                <Button type="submit" loading={creation.isPending}>
                  Create token
                </Button>
              </Group>
            </Stack>
          </form>
        )}
      </Modal>
    </>
  );
}

function Secret({ response: { token, secret }, onClose }: { response: CreateTokenResponse; onClose: () => void }) {
  const principal = `token:${token?.name}`;
  const policy = useRead(AuthService.method.getPolicy, {}, Refresh.never).data?.policy;
  const roles = policy && rolesOf(policy.roles, [principal]).map(({ name }) => name);
  return (
    <Stack gap="sm">
      <Notice tone="warning" title="Copy the secret now">
        It is not stored anywhere, and cannot be shown again.
      </Notice>
      <Code p="xs" className="wrap" style={{ userSelect: "all" }}>
        {secret}
      </Code>
      <Properties
        items={{
          Principal: principal,
          Roles: roles && (roles.join(", ") || "None. Add the principal to a role, or the token can do nothing."),
          Expires: formatTime(token?.expireTime),
        }}
      />
      <Group justify="flex-end" gap="xs">
        {/* Browsers have a clipboard API only for HTTPS and loopback addresses. */}
        {navigator.clipboard && (
          <CopyButton value={secret}>
            {({ copied, copy }) => (
              <Button onClick={copy} autoFocus>
                {copied ? "Copied" : "Copy"}
              </Button>
            )}
          </CopyButton>
        )}
        <Button variant="default" onClick={onClose}>
          Done
        </Button>
      </Group>
    </Stack>
  );
}
