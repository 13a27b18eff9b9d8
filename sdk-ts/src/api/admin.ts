/** Administrative calls: revocation, freezes, deadlock history and status. */
import { create } from "@bufbuild/protobuf";

import {
  ListDeadlocksRequestSchema,
  RevokeGrantRequestSchema,
  RevokeSessionRequestSchema,
} from "../gen/holdfast/v1/admin_pb.js";
import { GetStatusRequestSchema } from "../gen/holdfast/v1/cluster_pb.js";
import { deadlockFromProto, durationToProto, freezeFromProto, statusFromProto } from "../protoconv.js";
import { Effect } from "../transport/effect.js";
import type { Call } from "../transport/endpoint.js";
import { ADMIN, CLUSTER, READ } from "../transport/policy.js";
import type { Deadlock, Freeze, Status } from "../types.js";
import { BOOLEAN, checkOptions, checkValue, INTEGER, STRING } from "../validate.js";
import type { Core } from "./core.js";
import { parseRef } from "./detached.js";
import { checkDuration, type ReadOptions } from "./options.js";
import * as schemas from "./schemas.js";

/**
 * Administrative operations, available as `client.admin`.
 *
 * Calls are retried for `callTimeoutMs`, and then reject with `UNAVAILABLE`, or with `OUTCOME_UNKNOWN` if an attempt
 * may have taken effect (HF-11.7).
 */
export class Admin {
  readonly #core: Core;

  /** @internal */
  constructor(core: Core) {
    this.#core = core;
  }

  #call<T extends object>(description: string, call: Call<T>, policy = ADMIN): Promise<T> {
    return this.#core.call(description, policy, call);
  }

  /** Makes a call that changes state. A `removal` also succeeds if an earlier attempt may have removed its target. */
  async #change(description: string, call: Call<object>, { removal = false } = {}): Promise<void> {
    const effect = new Effect();
    try {
      await this.#call(description, effect.track(call));
    } catch (e) {
      if (!(removal && effect.removed(e))) throw effect.toError(e);
    }
  }

  #revoke(description: string, call: Call<object>): Promise<void> {
    return this.#change(description, call, { removal: true });
  }

  /**
   * Revokes any client's grant in this client's namespace. The call also succeeds if the grant has
   * ended after an attempt whose outcome is unknown.
   *
   * @param ref A `GRANT-SESSION` reference, such as `handle.ref` (HF-5.3).
   * @param reason Delivered to the holder as `LostError.detail`.
   * @throws `INVALID_ARGUMENT` if `ref` is malformed.
   * @throws `NOT_HOLDER` if the session does not hold the grant.
   */
  async revokeGrant(ref: string, reason = ""): Promise<void> {
    const { namespace } = this.#core.config;
    const request = create(RevokeGrantRequestSchema, { ...parseRef(ref), namespace, reason });
    await this.#revoke(`revoke grant ${ref}`, (s, signal) => s.admin.revokeGrant(request, { signal }));
  }

  /**
   * Revokes a session, ending all of its grants and waits. The call also succeeds if the session has
   * ended after an attempt whose outcome is unknown.
   */
  async revokeSession(sessionId: bigint, reason = ""): Promise<void> {
    const { namespace } = this.#core.config;
    const request = create(RevokeSessionRequestSchema, { sessionId, namespace, reason });
    await this.#revoke(`revoke session ${sessionId}`, (s, signal) => s.admin.revokeSession(request, { signal }));
  }

  /**
   * Asks the holder of a grant to release it. With `revokeAfterMs` (100 ms to 30 days), the grant is revoked
   * after that time. Fails with the same errors as `revokeGrant`.
   */
  async requestRelease(ref: string, reason = "", options: { revokeAfterMs?: number | undefined } = {}): Promise<void> {
    const ms = checkDuration("revokeAfterMs", checkOptions(options, schemas.REQUEST_RELEASE).revokeAfterMs);
    const { namespace } = this.#core.config;
    const request = { ...parseRef(ref), namespace, reason, ...(ms !== undefined && { revokeAfter: durationToProto(ms) }) };
    await this.#revoke(`request release of grant ${ref}`, (s, signal) => s.admin.requestRelease(request, { signal }));
  }

  /**
   * Ends the lock delay or minimum hold that a grant has left on `name`; see `TombstoneInfo`.
   *
   * @throws `INVALID_ARGUMENT` if there is none, as a retry after a lost response may.
   */
  async clearTombstone(name: string, grantId: bigint): Promise<void> {
    const request = { name, grantId, namespace: this.#core.config.namespace };
    await this.#change(`clear tombstone ${grantId}`, (s, signal) => s.admin.clearTombstone(request, { signal }));
  }

  /** Stops new grants at and below `prefix`, where "" is the whole namespace. Holders keep their locks; waiters see `reason`. */
  async freeze(prefix: string, reason: string): Promise<void> {
    checkValue("prefix", prefix, STRING);
    const request = { prefix, reason, namespace: this.#core.config.namespace };
    await this.#change(`freeze ${prefix}`, (s, signal) => s.admin.freeze(request, { signal }));
  }

  /** Ends the freeze of exactly this prefix. Fails like `clearTombstone` if there is none. */
  async thaw(prefix: string): Promise<void> {
    checkValue("prefix", prefix, STRING);
    const request = { prefix, namespace: this.#core.config.namespace };
    await this.#change(`thaw ${prefix}`, (s, signal) => s.admin.thaw(request, { signal }));
  }

  /** Returns the freezes of the namespace, ordered by prefix. */
  async freezes(): Promise<Freeze[]> {
    const { namespace } = this.#core.config;
    const response = await this.#call("list freezes", (s, signal) => s.admin.listFreezes({ namespace }, { signal }));
    return response.freezes.map(freezeFromProto);
  }

  /** Returns up to `limit` resolved deadlocks, newest first. The server retains the last 1,000. */
  async deadlocks(limit = 100, options: Omit<ReadOptions, "signal"> = {}): Promise<Deadlock[]> {
    checkValue("limit", limit, INTEGER);
    checkOptions(options, { stale: BOOLEAN });
    const request = create(ListDeadlocksRequestSchema, {
      namespace: this.#core.config.namespace,
      pageSize: limit,
      stale: options.stale ?? false,
    });
    const response = await this.#call("list deadlocks", (s, signal) => s.admin.listDeadlocks(request, { signal }));
    return response.deadlocks.map(deadlockFromProto);
  }

  /**
   * Returns the cluster status from any available node. If `endpoint` is set, the call makes a
   * single attempt at that node, limited by `callTimeoutMs`.
   */
  async status(endpoint?: string): Promise<Status> {
    const request = create(GetStatusRequestSchema);
    const core = this.#core;
    if (endpoint === undefined) {
      return statusFromProto(await this.#call("status", (s, signal) => s.cluster.getStatus(request, { signal }), CLUSTER));
    }
    checkValue("endpoint", endpoint, STRING);
    const target = core.router.seed.endpoint(core.baseUrl(endpoint));
    return await core.withTimeout("status", core.config.callTimeoutMs, [], async (callSignal) => {
      const [response] = await core.router.seed.attempt(
        target,
        READ,
        (s, signal) => s.cluster.getStatus(request, { signal }),
        callSignal,
      );
      return statusFromProto(response);
    });
  }
}
