/** What the commands use of the outside world. The scripted mode replaces all of it. */
import { setTimeout as sleep } from "node:timers/promises";

import * as node from "@holdfast/client";
import * as web from "@holdfast/client/web";

export const environment = {
  createNodeClient: node.createClient,
  createWebClient: web.createClient,
  sleep: (ms: number): Promise<void> => sleep(ms),
  wallNow: (): number => Date.now(),
  /** Whether names that end in `.test` need the driver's resolver. */
  resolvesNames: true,
};
