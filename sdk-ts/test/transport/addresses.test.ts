/** HF-11.39. The conformance cases cover the calls at these endpoints. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { Transport } from "../../src/transport/transport.js";
import { routedPlatform } from "../support/fake_client.js";
import { settle, sleep } from "../support/virtual_time.js";

test("a failure updates the addresses of a name, and a failed lookup keeps them", async (t) => {
  let answer = ["192.0.2.1", "192.0.2.2"];
  const lookup = t.mock.fn(() => (answer.length > 0 ? Promise.resolve(answer) : Promise.reject(new Error("no answer"))));
  const transport = new Transport(["http://locks.test", "http://localhost"], { ...routedPlatform(() => undefined), lookup }, {}, true);
  t.after(() => transport.close());
  const { addresses } = transport;
  const listed = (): Promise<unknown[]> => Promise.all(addresses.configured.map(async (e) => await e.address?.()));
  await addresses.pending();
  const [failed, working] = addresses.configured;
  const fail = async (next: string[]): Promise<void> => {
    answer = next;
    await sleep(1000);
    for (let i = 0; i < 10; i++) addresses.refresh(failed!);
    await settle();
  };

  await fail([]);
  assert.deepEqual([await listed(), lookup.mock.callCount()], [["192.0.2.1", "192.0.2.2", undefined], 2]);
  await fail(["192.0.2.3", "192.0.2.2"]);
  assert.deepEqual(await listed(), ["192.0.2.2", "192.0.2.3", undefined]);
  assert.equal(addresses.configured[0], working);
});
