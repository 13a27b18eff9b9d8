// An OIDC provider with the console as its only client. Its login form accepts any user name.
import { generateKeyPairSync } from "node:crypto";
import Provider from "oidc-provider";

const [issuer, ...redirectUris] = process.argv.slice(2);
const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });

const provider = new Provider(issuer, {
  jwks: { keys: [privateKey.export({ format: "jwk" })] },
  clients: [
    {
      client_id: "holdfast",
      token_endpoint_auth_method: "none",
      grant_types: ["authorization_code", "refresh_token"],
      redirect_uris: redirectUris,
    },
  ],
  claims: { openid: ["sub"], groups: ["groups"] },
  conformIdTokenClaims: false,
  findAccount: (_ctx, sub) => ({ accountId: sub, claims: () => ({ sub, groups: ["sre"] }) }),
  issueRefreshToken: () => true,
  clientBasedCORS: () => true,
});

// The built-in login form imports a font from the internet.
provider.use(async (ctx, next) => {
  await next();
  if (typeof ctx.body === "string") ctx.body = ctx.body.replace(/@import url\(.*?\);/g, "");
});
provider.listen(new URL(issuer).port, "127.0.0.1");
