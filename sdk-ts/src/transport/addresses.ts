/**
 * Gives each address of a DNS name its own endpoint (HF-11.39). The base URL keeps the name, and so do the Host header
 * and the certificate check. Lookups run in the background, on first use and after failures. One that fails changes
 * nothing, so no call depends on the resolver once it has responded.
 */
import { sleep } from "../platform/abort.js";
import type { Platform } from "../platform/platform.js";
import type { Endpoint } from "./endpoint.js";

const MIN_LOOKUP_INTERVAL_MS = 1000;
/** Bounds how long a slow name delays calls that another endpoint could serve. */
const FIRST_LOOKUP_WAIT_MS = 1000;
/** Matches the hosts that are a single machine. */
const NOT_RESOLVED = /^(localhost|[\d.]+|\[.*\])$/;

/** Creates an endpoint. Without `address`, the platform finds the host itself. */
type NewEndpoint = (baseUrl: string, address?: () => Promise<string>) => Endpoint;

interface Host {
  /** The name to resolve, or undefined if the URL has a single endpoint. */
  readonly name: string | undefined;
  /** Never empty. The first has no address until a lookup has succeeded. */
  endpoints: Endpoint[];
  lookup?: Promise<void> | undefined;
  nextLookupAt: number;
}

/** The endpoints of one cluster: those of the configured URLs, and of the leaders that responses have named. */
export class Addresses {
  /** The endpoints of the configured URLs. The array is updated in place. */
  readonly configured: Endpoint[] = [];
  readonly #hosts = new Map<string, Host>();
  readonly #addresses = new WeakMap<Endpoint, string>();
  /** Endpoints whose address is gone, but which may still be in use. */
  readonly #retired = new Set<Endpoint>();
  readonly #closed = new AbortController();
  #firstLookups: Promise<unknown> | undefined;
  #ready: boolean;

  constructor(
    private readonly baseUrls: ReadonlySet<string>,
    private readonly platform: Platform,
    private readonly newEndpoint: NewEndpoint,
  ) {
    this.#list();
    this.#ready = [...this.#hosts.values()].every(({ name }) => name === undefined);
  }

  /** Resolves the configured names on first use. Returns a promise while calls should wait for that. */
  pending(): Promise<unknown> | undefined {
    if (this.#ready) return undefined;
    this.#firstLookups ??= Promise.race([
      Promise.allSettled([...this.baseUrls].map((baseUrl) => this.#lookUp(baseUrl))),
      sleep(FIRST_LOOKUP_WAIT_MS, this.#closed.signal),
    ]).then(() => (this.#ready = true));
    return this.#firstLookups;
  }

  /** Returns the endpoints of a base URL, creating the first on demand. */
  at(baseUrl: string): readonly Endpoint[] {
    return this.#host(baseUrl).endpoints;
  }

  all(): Endpoint[] {
    return [...[...this.#hosts.values()].flatMap((host) => host.endpoints), ...this.#retired];
  }

  /** Checks whether the name of an endpoint that has failed has other addresses by now. */
  refresh(failed: Endpoint): void {
    if (this.#retired.delete(failed)) failed.close();
    this.#lookUp(failed.baseUrl).catch(() => undefined);
  }

  close(): void {
    this.#closed.abort();
    for (const endpoint of this.all()) endpoint.close();
  }

  #host(baseUrl: string): Host {
    let host = this.#hosts.get(baseUrl);
    if (host === undefined) {
      const { hostname } = new URL(baseUrl);
      const name = this.platform.lookup === undefined || NOT_RESOLVED.test(hostname) ? undefined : hostname;
      host = { name, endpoints: [this.#create(baseUrl, name !== undefined)], nextLookupAt: Number.NEGATIVE_INFINITY };
      this.#hosts.set(baseUrl, host);
    }
    return host;
  }

  #create(baseUrl: string, named: boolean): Endpoint {
    const address = async (): Promise<string> => {
      if (!this.#addresses.has(endpoint)) await this.#lookUp(baseUrl);
      return this.#addresses.get(endpoint)!;
    };
    const endpoint = this.newEndpoint(baseUrl, named ? address : undefined);
    endpoint.reachable = this.baseUrls.has(baseUrl);
    return endpoint;
  }

  #list(): void {
    this.configured.splice(0, Infinity, ...[...this.baseUrls].flatMap((baseUrl) => this.at(baseUrl)));
  }

  /** Schedules a lookup unless one is pending. */
  #lookUp(baseUrl: string): Promise<void> {
    const host = this.#host(baseUrl);
    const { name } = host;
    if (name === undefined) return Promise.resolve();
    const run = async (): Promise<void> => {
      const delay = host.nextLookupAt - this.platform.clock();
      if (delay > 0) await sleep(delay, this.#closed.signal);
      this.#closed.signal.throwIfAborted();
      host.nextLookupAt = this.platform.clock() + MIN_LOOKUP_INTERVAL_MS;
      this.#setAddresses(baseUrl, host, await this.platform.lookup!(name));
    };
    host.lookup ??= run().finally(() => (host.lookup = undefined));
    return host.lookup;
  }

  /** Gives a host one endpoint for each address. Those that it already has keep their health and order. */
  #setAddresses(baseUrl: string, host: Host, addresses: readonly string[]): void {
    if (!this.#addresses.has(host.endpoints[0]!)) this.#addresses.set(host.endpoints[0]!, addresses[0]!);
    const missing = new Set(addresses);
    const endpoints: Endpoint[] = [];
    for (const endpoint of host.endpoints) {
      if (missing.delete(this.#addresses.get(endpoint)!)) endpoints.push(endpoint);
      else if (endpoint.healthy(this.platform.clock())) this.#retired.add(endpoint);
      else endpoint.close();
    }
    for (const address of missing) {
      const endpoint = this.#create(baseUrl, true);
      this.#addresses.set(endpoint, address);
      endpoints.push(endpoint);
    }
    host.endpoints = endpoints;
    this.#list();
  }
}
