import type { OidcSignIn } from "@gen/auth_pb";
import { ClusterService } from "@gen/cluster_pb";
import { ErrorReason } from "@gen/errors_pb";
import { Button, Center, Divider, Stack, Text, TextInput, Title } from "@mantine/core";
import { useDocumentTitle } from "@mantine/hooks";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";
import { useLocation } from "react-router";
import { credentials, signIn, startOidcSignIn } from "@/api/credentials";
import { describeError, reasonOf } from "@/api/errors";
import { call } from "@/api/transport";
import { Notice } from "@/components/states";
import logo from "../../logo.svg";

export function SignInPage({ oidc }: { oidc?: OidcSignIn }) {
  useDocumentTitle("Sign in · Holdfast");
  const { pathname, search } = useLocation();
  const { problem } = credentials.useValue();
  const [draft, setDraft] = useState("");
  const withProvider = useMutation({
    mutationFn: (options: OidcSignIn) => startOidcSignIn(options, pathname + search),
  });
  const withToken = useMutation({
    mutationFn: async (token: string) => {
      // A browser refuses to send other characters in a header.
      if (!/^[!-~]+$/.test(token)) throw new Error("A token has only ASCII characters and no spaces. Copy it again.");
      // Unlike WhoAmI, GetStatus checks a token even without a quorum.
      await call(ClusterService.method.getStatus, {}, { headers: { Authorization: `Bearer ${token}` } });
      signIn(token);
    },
  });
  const error = withToken.error ?? withProvider.error;
  return (
    <Center component="main" mih="90vh" p="md">
      <Stack className="card" w={400} p="xl">
        <Stack align="center" gap={6}>
          <img src={logo} alt="" width={40} height={40} />
          <Title order={1} fz={20} fw={600}>
            Sign in to Holdfast
          </Title>
          <Text c="dimmed">{location.host}</Text>
        </Stack>
        {error && (
          <Notice tone="danger" title="Sign-in failed">
            {reasonOf(error) === ErrorReason.NO_QUORUM
              ? "This node cannot check the token without a quorum. Restart or reconnect a majority of the members, or sign in with the admin token."
              : describeError(error).message}
          </Notice>
        )}
        {problem && !error && (
          <Notice tone="warning" title="Sign in again">
            {problem}
          </Notice>
        )}
        {oidc && (
          <>
            <Button size="sm" loading={withProvider.isPending} onClick={() => withProvider.mutate(oidc)}>
              Sign in with {oidc.provider}
            </Button>
            <Divider label="or" />
          </>
        )}
        <form
          onSubmit={(event) => {
            event.preventDefault();
            withToken.mutate(draft.trim());
          }}
        >
          <TextInput
            type="password"
            label="Token"
            description="An API token or the admin token. It is kept only in this tab."
            autoComplete="off"
            required
            value={draft}
            onChange={(event) => setDraft(event.target.value)}
          />
          <Button
            type="submit"
            size="sm"
            mt="sm"
            fullWidth
            variant={oidc ? "default" : "filled"}
            loading={withToken.isPending}
          >
            Sign in with token
          </Button>
        </form>
      </Stack>
    </Center>
  );
}
