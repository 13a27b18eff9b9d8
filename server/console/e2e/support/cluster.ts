import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { hash, randomInt, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import path from "node:path";
import { type APIRequestContext, expect, type Request } from "@playwright/test";

export const BINARY = process.env.HOLDFAST_BIN ?? path.join(import.meta.dirname, "../../../../bin/holdfast");

const POLICY = {
  roles: [
    {
      name: "on-call",
      subjects: ["token:operator", "group:corp:sre"],
      rules: [{ actions: ["read", "revoke"], namespace: "*" }, { actions: ["monitor", "operate", "audit"] }],
    },
    { name: "read-only", subjects: ["token:viewer"], rules: [{ actions: ["read"], namespace: "*" }] },
    { name: "jobs", subjects: ["token:worker"], rules: [{ actions: ["lock"], namespace: "*" }] },
    { name: "team", subjects: ["token:team"], rules: [{ actions: ["read"], namespace: "team", prefix: "db/ours" }] },
  ],
  quotas: [{ namespace: "*", maxSessions: 20, maxGrants: 200 }],
};

export type User = "admin" | "operator" | "viewer" | "worker" | "team" | "owner";

/** The path prefix below which the proxy in prefix.spec.ts serves the first node. */
export const PREFIX = "/ops/locks";

export interface Node {
  name: string;
  port: number;
  url: string;
}

async function isFree(port: number) {
  const server = createServer().listen(port, "127.0.0.1");
  const free = await once(server, "listening").then(
    () => true,
    () => false,
  );
  server.close();
  return free;
}

/** Finds eleven consecutive ports below the ephemeral range, which stay free while a node is down. */
export async function findPorts(): Promise<number> {
  for (let attempt = 0; attempt < 50; attempt++) {
    const base = randomInt(8100, 9990);
    const free = await Promise.all(Array.from({ length: 11 }, (_, i) => isFree(base + i)));
    if (free.every(Boolean)) return base;
  }
  throw new Error("found no eleven consecutive free ports");
}

/** Three server processes with TLS, authentication and auditing, and an OIDC provider. Logs are in `dir`. */
export class Cluster {
  readonly nodes: [Node, Node, Node];
  readonly issuer: string;
  /** The origin that is reserved for a proxy. */
  readonly proxy: string;
  readonly tokens = {} as Record<User, string>;
  private readonly processes = new Map<string, ChildProcess>();

  constructor(
    private readonly http: APIRequestContext,
    private readonly dir: string,
    basePort: number,
  ) {
    const node = (name: string, port: number) => ({ name, port, url: `https://127.0.0.1:${port}` });
    this.nodes = [node("n1", basePort), node("n2", basePort + 3), node("n3", basePort + 6)];
    this.issuer = `http://127.0.0.1:${basePort + 9}`;
    this.proxy = `http://127.0.0.1:${basePort + 10}`;
  }

  get ca() {
    return readFileSync(path.join(this.dir, "n1/ca.crt"));
  }

  /** The variables with which the CLI connects as a user. */
  environment(user: User) {
    return {
      HOLDFAST_ENDPOINTS: this.nodes[0].url,
      HOLDFAST_CACERT: path.join(this.dir, "n1/ca.crt"),
      HOLDFAST_AUTH_TOKEN: this.tokens[user],
    };
  }

  /** The hashes of the nodes' public keys, in the format of Chromium's flags. */
  get publicKeyHashes() {
    return this.nodes.map(({ name }) => {
      const { publicKey } = new X509Certificate(readFileSync(path.join(this.dir, name, "tls.crt")));
      return hash("sha256", publicKey.export({ type: "spki", format: "der" }), "base64");
    });
  }

  async start() {
    mkdirSync(this.dir, { recursive: true });
    const redirectUris = [...this.nodes.map(({ url }) => url), this.proxy + PREFIX].map((url) => `${url}/ui/callback`);
    this.spawn("provider", process.execPath, [
      path.join(import.meta.dirname, "provider.mjs"),
      this.issuer,
      ...redirectUris,
    ]);

    const holdfast = (...args: string[]) => execFileSync(BINARY, args, { cwd: this.dir, stdio: "pipe" });
    holdfast("cert", "ca");
    for (const { name } of this.nodes) holdfast("cert", "node", name, "--host", "127.0.0.1");
    holdfast("auth", "generate-admin-token", "admin.token");
    this.tokens.admin = readFileSync(path.join(this.dir, "admin.token"), "utf8").trim();
    const config = {
      bootstrap_expect: 3,
      grace_period: "0s",
      join: this.nodes.map(({ port }) => `127.0.0.1:${port + 1}`),
      auth: {
        admin_token_file: "admin.token",
        oidc: [{ name: "corp", issuer: this.issuer, audience: "holdfast", groups_claim: "groups" }],
      },
      console: { oidc: { provider: "corp", scopes: ["groups"] } },
      backup: { url: "backups" },
    };
    mkdirSync(path.join(this.dir, config.backup.url), { recursive: true });
    writeFileSync(path.join(this.dir, "holdfast.yaml"), JSON.stringify(config));

    await this.waitFor(`${this.issuer}/jwks`);
    await this.startStoppedNodes();
    await this.call("AuthService/SetPolicy", { policy: POLICY });
    for (const name of ["operator", "viewer", "worker", "team", "owner"] as const) {
      this.tokens[name] = (await this.call("AuthService/CreateToken", { name })).secret;
    }
  }

  startNode({ name, port }: Node) {
    const flags = `--config holdfast.yaml --name ${name} --dir data/${name} --tls-dir ${name} --client-port ${port}`;
    this.spawn(name, BINARY, ["server", ...flags.split(" ")]);
  }

  /** Starts the nodes that are not running, and waits until all three are ready. */
  async startStoppedNodes() {
    for (const node of this.nodes) if (!this.processes.has(node.name)) this.startNode(node);
    for (const { port } of this.nodes) await this.waitFor(`https://127.0.0.1:${port + 2}/readyz`);
  }

  async kill(name: string) {
    const child = this.processes.get(name);
    this.processes.delete(name);
    if (child?.kill("SIGKILL")) await once(child, "exit");
  }

  signal(name: string, signal: "SIGSTOP" | "SIGCONT") {
    this.processes.get(name)?.kill(signal);
  }

  async stop() {
    await Promise.all([...this.processes.keys()].map((name) => this.kill(name)));
  }

  /** Sends a JSON request to a running node. */
  post(method: string, data: object, user: User | { secret: string }) {
    const node = this.nodes.find(({ name }) => this.processes.has(name));
    return this.http.post(`${node?.url}/holdfast.v1.${method}`, {
      data,
      headers: { Authorization: `Bearer ${typeof user === "string" ? this.tokens[user] : user.secret}` },
    });
  }

  /** Sends a request that the browser was about to send. */
  forward(request: Request) {
    return this.http.fetch(request);
  }

  /** Sends a request that must succeed, and returns its response. */
  async call(method: string, data: object, user: User = "admin") {
    const response = await this.post(method, data, user);
    if (!response.ok()) throw new Error(`${method}: ${await response.text()}`);
    return response.json();
  }

  /** Returns the leader and one follower. */
  async roles() {
    const { leaderId = "" } = await this.call("ClusterService/GetStatus", {});
    const leader = this.nodes.find(({ name }) => leaderId.startsWith(name));
    const follower = this.nodes.find((node) => node !== leader);
    if (!leader || !follower) throw new Error("the cluster has no leader");
    return { leader, follower };
  }

  private spawn(name: string, program: string, args: string[]) {
    const log = openSync(path.join(this.dir, `${name}.log`), "a");
    this.processes.set(name, spawn(program, args, { cwd: this.dir, stdio: ["ignore", log, log] }));
    closeSync(log);
  }

  waitFor(url: string) {
    return expect(() => this.http.get(url, { failOnStatusCode: true })).toPass({ timeout: 60_000, intervals: [100] });
  }
}
