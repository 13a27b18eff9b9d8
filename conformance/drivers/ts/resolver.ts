/** Resolves the names of a case from the runner's hosts file. See conformance/PROTOCOL.md. */
import dns from "node:dns";
import { readFile } from "node:fs/promises";

export function resolveFrom(path: string): void {
  const system = dns.promises.lookup;
  const lookup = async (name: string, options: dns.LookupAllOptions): Promise<dns.LookupAddress[]> => {
    if (!name.endsWith(".test")) return await system(name, options);
    const entries = (await readFile(path, "utf8")).split("\n").map((line) => line.split(" "));
    const found = entries.filter(([, host]) => host === name).map(([address]) => ({ address: address!, family: 4 }));
    if (found.length > 0) return found;
    throw Object.assign(new Error(`getaddrinfo ENOTFOUND ${name}`), { code: "ENOTFOUND", syscall: "getaddrinfo" });
  };
  Object.assign(dns.promises, { lookup });
}
