/** The actions of the `Extra` command that need only a client. */
import { setTimeout as sleep } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

import { HoldfastError } from "@holdfast/client";
import type { Client } from "@holdfast/client/web";

const reasonOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "",
    (e: unknown) => (HoldfastError.is(e) ? e.reason : String(e)),
  );

export const CLIENT_EXTRAS: Record<string, (client: Client) => Promise<Record<string, string | boolean>>> = {
  async abandon(client) {
    const dropped = await client.lock("abandoned").acquire().then((handle) => new WeakRef(handle));
    const end = performance.now() + 2000;
    setFlagsFromString("--expose-gc");
    const collect = runInNewContext("gc") as () => void;
    await sleep(1000); // until then, the SDK keeps the handle reachable
    do {
      await sleep(200);
      collect();
    } while (dropped.deref() !== undefined && performance.now() < end);
    return { acquired: true };
  },
  async withdraw(client) {
    const election = client.election("scheduler");
    const [campaign] = await Promise.all([reasonOf(election.campaign()), sleep(1000).then(() => election.resign())]);
    return { campaign };
  },
  async lazy(client) {
    return { refused: (await reasonOf(client.lock("lazy").using(() => [1].values()))) === "INVALID_ARGUMENT" };
  },
};
