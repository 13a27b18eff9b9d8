import { AuthService, type WhoAmIResponse } from "@gen/auth_pb";
import { createContext, type ReactNode, use } from "react";
import { allows } from "@/lib/access";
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
