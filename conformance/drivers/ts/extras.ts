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
    await client.lock("abandoned").acquire().then(() => undefined);
    setFlagsFromString("--expose-gc");
    const collect = runInNewContext("gc") as () => void;
    for (let i = 0; i < 10; i++) {
      await sleep(200);
      collect();
    }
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
