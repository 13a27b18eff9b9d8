import { AuthService, type CreateTokenResponse } from "@gen/auth_pb";
import { Button, Code, CopyButton, NativeSelect, Stack, TextInput } from "@mantine/core";
import { useDisclosure } from "@mantine/hooks";
import { type RefObject, useRef } from "react";
import { isInvalid } from "@/api/errors";
import { Refresh, useRead } from "@/api/queries";
import { call } from "@/api/transport";
import { Dialog, DialogButtons, DialogForm, useChange } from "@/components/Dialog";
import { Properties } from "@/components/layout";
import { Notice } from "@/components/states";
import { rolesOf } from "@/lib/access";
import { formatTime, plural } from "@/lib/format";

const LIFETIMES = [1, 7, 30, 90, 365].map((days) => ({ value: String(days * 86_400), label: plural(days, "day") }));

const newId = () =>
  Array.from(crypto.getRandomValues(new Uint8Array(8)), (byte) => byte.toString(16).padStart(2, "0")).join("");

export function CreateToken() {
  const [opened, { open, close }] = useDisclosure();
  // The ID outlives the dialog, so that the next attempt finds a token whose response was lost (HF-15.11).
  const id = useRef("");
  const create = async (form: FormData) => {
    const request = { name: String(form.get("name")).trim(), ttl: { seconds: BigInt(String(form.get("seconds"))) } };
    const attempt = async () => {
      id.current ||= newId();
      const response = await call(AuthService.method.createToken, { ...request, id: id.current });
      id.current = "";
      return response;
    };
    try {
      return await attempt();
    } catch (error) {
      if (!isInvalid(error, "id")) throw error;
      await call(AuthService.method.revokeToken, { id: id.current });
      id.current = "";
      return attempt();
    }
  };
  return (
    <>
      <Button variant="default" onClick={open}>
        Create token…
      </Button>
      <Dialog opened={opened} onClose={close} title="Create token" size="lg">
        <TokenForm create={create} id={id} onClose={close} />
      </Dialog>
    </>
  );
}

interface FormProps {
  create: (form: FormData) => Promise<CreateTokenResponse>;
  id: RefObject<string>;
  onClose: () => void;
}

/** The secret exists only in the result of the change, which is discarded when the dialog closes (HF-21.6). */
function TokenForm({ create, id, onClose }: FormProps) {
  const { submit, result, error } = useChange(create);
  if (result) return <Secret response={result} onClose={onClose} />;
  return (
    <DialogForm
      action="Create token"
      onSubmit={submit}
      error={error}
      ifUnknown={`Token ${id.current} may exist, but nobody has its secret. Choose Create token again to replace it.`}
    >
      <TextInput
        name="name"
        label="Name"
        description="To replace a token, use its name. Clients can then switch and keep their sessions."
        autoComplete="off"
        required
        data-autofocus
      />
      <NativeSelect name="seconds" label="Lifetime" data={LIFETIMES} defaultValue={90 * 86_400} />
    </DialogForm>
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
      <DialogButtons>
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
      </DialogButtons>
    </Stack>
  );
}
