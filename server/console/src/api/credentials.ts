import type { OidcSignIn } from "@gen/auth_pb";
import { type User, UserManager, WebStorageStateStore } from "oidc-client-ts";
import { consoleRoot } from "@/lib/root";
import { createStore } from "@/lib/store";

// A proxy can serve several clusters from one origin, and none may be sent the token of another (HF-21.5).
const KEY_PREFIX = `holdfast ${consoleRoot.pathname} `;
const TOKEN_KEY = `${KEY_PREFIX}token`;
const OIDC_KEY = `${KEY_PREFIX}oidc`;

/** The tab's bearer token or, without one, the reason why it was signed out. */
export const credentials = createStore<{ token: string | null; problem?: string }>({
  token: sessionStorage.getItem(TOKEN_KEY),
});

export function signIn(token: string) {
  sessionStorage.setItem(TOKEN_KEY, token);
  credentials.set({ token });
}

export function signOut(problem?: string) {
  for (const key of Object.keys(sessionStorage)) if (key.startsWith(KEY_PREFIX)) sessionStorage.removeItem(key);
  credentials.set({ token: null, problem });
}

function oidcClient() {
  const saved = sessionStorage.getItem(OIDC_KEY);
  if (!saved) throw new Error("no sign-in was started in this tab");
  const options: OidcSignIn = JSON.parse(saved);
  const store = new WebStorageStateStore({ store: sessionStorage, prefix: KEY_PREFIX });
  const manager = new UserManager({
    authority: options.issuer,
    client_id: options.clientId,
    scope: options.scopes.join(" "),
    redirect_uri: `${consoleRoot}callback`,
    stateStore: store,
    userStore: store,
    automaticSilentRenew: false,
    requestTimeoutInSeconds: 10,
  });
  const accept = (user: User | null) => {
    const token = options.useAccessToken ? user?.access_token : user?.id_token;
    if (!token) throw new Error("the identity provider returned no token");
    // The user may have signed out while the provider was responding.
    if (sessionStorage.getItem(OIDC_KEY)) signIn(token);
    else signOut();
  };
  return { manager, accept };
}

/** Leaves for the identity provider. `returnTo` is the route to open afterwards. */
export async function startOidcSignIn(options: OidcSignIn, returnTo: string) {
  sessionStorage.setItem(OIDC_KEY, JSON.stringify(options));
  await oidcClient().manager.signinRedirect({ state: returnTo });
}

/** Redeems the authorization code in the current URL, and returns the route to open. */
export async function finishOidcSignIn(): Promise<string> {
  const { manager, accept } = oidcClient();
  const user = await manager.signinRedirectCallback();
  accept(user);
  // A route that starts with two slashes would be taken for another origin.
  return String(user.state).replace(/^[/\\]*/, "/");
}

async function redeemRefreshToken() {
  const { manager, accept } = oidcClient();
  if (!(await manager.getUser())?.refresh_token) throw new Error("no refresh token");
  accept(await manager.signinSilent());
}

let lastRefresh: { rejected: string; succeeded: Promise<boolean> } | undefined;

/** Tries to replace a rejected token. Callers share one attempt, because a refresh token works only once. */
export function refresh(rejected: string): Promise<boolean> {
  if (lastRefresh?.rejected !== rejected) {
    lastRefresh = {
      rejected,
      succeeded: redeemRefreshToken().then(
        () => true,
        () => false,
      ),
    };
  }
  return lastRefresh.succeeded;
}
