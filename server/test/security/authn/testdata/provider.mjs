// An OIDC provider that issues JWT access tokens with the client credentials grant.
import { createPrivateKey } from "node:crypto";
import Provider from "oidc-provider";

const { ISSUER, SIGNING_KEY, CLIENT_SECRET } = process.env;
const lifetimes = { billing: 600, shortlived: 4 }; // seconds

const provider = new Provider(ISSUER, {
  jwks: { keys: [createPrivateKey(SIGNING_KEY).export({ format: "jwk" })] },
  clients: Object.keys(lifetimes).map((id) => ({
    client_id: id,
    client_secret: CLIENT_SECRET,
    token_endpoint_auth_method: "client_secret_post",
    grant_types: ["client_credentials"],
    redirect_uris: [],
    response_types: [],
  })),
  ttl: { ClientCredentials: (_ctx, _token, client) => lifetimes[client.clientId] },
  extraTokenClaims: () => ({ groups: ["workers", "system:admins"] }),
  features: {
    devInteractions: { enabled: false },
    clientCredentials: { enabled: true },
    resourceIndicators: {
      enabled: true,
      getResourceServerInfo: (_ctx, audience) => ({ audience, scope: "", accessTokenFormat: "jwt" }),
    },
  },
});
provider.listen(new URL(ISSUER).port, "127.0.0.1");
