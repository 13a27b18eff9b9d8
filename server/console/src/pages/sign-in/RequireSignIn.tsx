import { AuthService } from "@gen/auth_pb";
import type { ReactNode } from "react";
import { replace } from "react-router";
import { credentials, finishOidcSignIn, signOut } from "@/api/credentials";
import { describeError } from "@/api/errors";
import { Refresh, useRead } from "@/api/queries";
import { ReadState } from "@/components/states";
import { SignInPage } from "./SignInPage";

/** Shows the sign-in page in place of its children, so that the URL of a deep link is preserved. */
export function RequireSignIn({ children }: { children: ReactNode }) {
  const { token } = credentials.useValue();
  const options = useRead(AuthService.method.getSignInOptions, {}, Refresh.never);
  if (token) return children;
  if (!options.data) return <ReadState read={options} />;
  return options.data.authenticationEnabled ? <SignInPage oidc={options.data.oidc} /> : children;
}

/** Handles the redirect from the identity provider, and removes the code from the browser's history. */
export async function completeSignIn() {
  try {
    return replace(await finishOidcSignIn());
  } catch (error) {
    if (!credentials.get().token) signOut(describeError(error).message);
    return replace("/");
  }
}
