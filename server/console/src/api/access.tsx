import { AuthService, type WhoAmIResponse } from "@gen/auth_pb";
import { createContext, type ReactNode, use } from "react";
import { allows, type RuleFields } from "@/lib/access";
import { type Read, Refresh, useRead } from "./queries";

const IdentityContext = createContext<Read<WhoAmIResponse> | undefined>(undefined);

/** Reads the user's identity once for all the rows and buttons that depend on it. */
export function IdentityProvider({ children }: { children: ReactNode }) {
  return <IdentityContext value={useRead(AuthService.method.whoAmI, {}, Refresh.slow)}>{children}</IdentityContext>;
}

export function useIdentity() {
  const identity = use(IdentityContext);
  if (!identity) throw new Error("useIdentity needs an IdentityProvider");
  return identity;
}

/** Reports whether to offer an action on all of `names`. It is false until the user's roles are known. */
export function useAllowed(action: string, namespace = "", names = [""]): boolean {
  const { data } = useIdentity();
  if (!data) return false;
  const rules = data.roles.flatMap((role) => role.rules);
  return data.method === "none" || names.every((name) => allows(rules, action, namespace, name));
}

/**
 * Returns a test of whether to offer a view. If the user's roles cannot be read, as without a quorum, every view is
 * offered, and the server decides.
 */
export function useMayOpen() {
  const { data, error } = useIdentity();
  return (needs: (rules: RuleFields[]) => boolean) =>
    data ? data.method === "none" || needs(data.roles.flatMap((role) => role.rules)) : Boolean(error);
}
