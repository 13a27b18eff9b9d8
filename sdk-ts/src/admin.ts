/** Administrative calls: revocation, deadlock history and cluster membership. */
import { create } from "@bufbuild/protobuf";

import { deadlockIn, statusIn } from "./convert.js";
import type { Core } from "./core.js";
import { parseRef } from "./detached.js";
import { HoldfastError } from "./errors.js";
import {
  ListDeadlocksRequestSchema,
  RevokeGrantRequestSchema,
  RevokeSessionRequestSchema,
} from "./gen/holdfast/v1/admin_pb.js";
import {
  AddMemberRequestSchema,
  GetStatusRequestSchema,
  PromoteMemberRequestSchema,
  RemoveMemberRequestSchema,
  TransferLeadershipRequestSchema,
} from "./gen/holdfast/v1/cluster_pb.js";
import type { ReadOptions } from "./options.js";
import { ADMIN, ADMIN_TIMEOUT, type Call, READ } from "./transport.js";
import type { Deadlock, Status } from "./types.js";
import { BOOLEAN, checkOptions, checkValue, INTEGER, STRING } from "./validate.js";

/**
 * Administrative operations, available as `client.admin`.
 *
 * Calls are retried for up to 30 s, or `callTimeoutMs` if that is longer, and then reject with
 * `UNAVAILABLE`.
 */
export class Admin {
  /** @internal */
  constructor(private readonly core: Core) {}

  async #do<T extends object>(what: string, call: Call<T>): Promise<T> {
    const timeoutMs = Math.max(ADMIN_TIMEOUT, this.core.config.callTimeoutMs);
    return await this.core.call(what, ADMIN, call, undefined, timeoutMs);
  }

  /**
   * Sends a revocation. If a retry finds that the target has already ended, an earlier attempt may
   * have revoked it, so the call succeeds.
   */
  async #end<T extends object>(what: string, call: Call<T>): Promise<void> {
    let attempts = 0;
    try {
      await this.#do(what, (s, signal) => {
        attempts++;
        return call(s, signal);
      });
    } catch (e) {
      if (attempts === 1 || !HoldfastError.is(e, "NOT_HOLDER", "SESSION_EXPIRED")) throw e;
    }
  }

  /**
   * Revokes any client's grant in this client's namespace. The call also succeeds if a retry finds
   * that the grant has already ended.
   *
   * @param ref A `GRANT-SESSION` reference, such as `handle.ref` (HF-5.3).
   * @param reason Delivered to the holder as `LostError.detail`.
   * @throws `INVALID_ARGUMENT` if `ref` is malformed.
   * @throws `NOT_HOLDER` if the session does not hold the grant.
   */
  async revokeGrant(ref: string, reason = ""): Promise<void> {
    const { namespace } = this.core.config;
    const request = create(RevokeGrantRequestSchema, { ...parseRef(ref), namespace, reason });
    await this.#end(`revoke grant ${ref}`, (s, signal) =>
      s.admin.revokeGrant(request, { signal }),
    );
  }

  /**
   * Revokes a session, ending all of its grants and waits. The call also succeeds if a retry finds
   * that the session has already ended.
   */
  async revokeSession(sessionId: bigint, reason = ""): Promise<void> {
    const { namespace } = this.core.config;
    const request = create(RevokeSessionRequestSchema, { sessionId, namespace, reason });
    await this.#end(`revoke session ${sessionId}`, (s, signal) =>
      s.admin.revokeSession(request, { signal }),
    );
  }

  /** Returns up to `limit` resolved deadlocks, newest first. The server retains the last 1,000. */
  async deadlocks(most = 100, options: Omit<ReadOptions, "signal"> = {}): Promise<Deadlock[]> {
    checkValue("most", most, INTEGER);
    checkOptions(options, { stale: BOOLEAN });
    const request = create(ListDeadlocksRequestSchema, {
      namespace: this.core.config.namespace,
      pageSize: most,
      stale: options.stale ?? false,
    });
    const answer = await this.#do("list deadlocks", (s, signal) =>
      s.admin.listDeadlocks(request, { signal }),
    );
    return answer.deadlocks.map(deadlockIn);
  }

  /**
   * Returns the cluster status from any available node. If `address` is set, the call makes a
   * single attempt at that node, limited by `callTimeoutMs`.
   */
  async status(endpoint?: string): Promise<Status> {
    const request = create(GetStatusRequestSchema);
    const { core } = this;
    if (endpoint === undefined) {
      return statusIn(await this.#do("status", (s, signal) => s.cluster.getStatus(request, { signal })));
    }
    checkValue("endpoint", endpoint, STRING);
    const node = core.transport.node(core.baseUrl(endpoint));
    return await core.limited("status", core.config.callTimeoutMs, undefined, async (cut) => {
      const [answer] = await core.transport.attempt(
        node,
        READ,
        (s, signal) => s.cluster.getStatus(request, { signal }),
        cut,
      );
      return statusIn(answer);
    });
  }

  /**
   * Adds a running node to the cluster. It joins as a learner and becomes a voter once it has
   * caught up.
   */
  async addMember(nodeId: string, peerAddress: string): Promise<void> {
    const request = create(AddMemberRequestSchema, { nodeId, peerAddress });
    await this.#do(`add member ${nodeId}`, (s, signal) => s.cluster.addMember(request, { signal }));
  }

  /** Promotes a learner to a voter. */
  async promoteMember(nodeId: string): Promise<void> {
    const request = create(PromoteMemberRequestSchema, { nodeId });
    await this.#do(`promote member ${nodeId}`, (s, signal) =>
      s.cluster.promoteMember(request, { signal }),
    );
  }

  /**
   * Removes a node from the cluster. If a response is lost, the retry may fail because the node has
   * already been removed.
   */
  async removeMember(nodeId: string): Promise<void> {
    const request = create(RemoveMemberRequestSchema, { nodeId });
    await this.#do(`remove member ${nodeId}`, (s, signal) =>
      s.cluster.removeMember(request, { signal }),
    );
  }

  /**
   * Transfers leadership to the voter `nodeId`, or to one that the leader chooses. Without a
   * `nodeId`, a retry after a lost response may transfer leadership a second time.
   *
   * @returns The ID of the new leader, or an empty string if it is not known yet.
   */
  async transferLeadership(nodeId = ""): Promise<string> {
    const request = create(TransferLeadershipRequestSchema, { nodeId });
    const answer = await this.#do("transfer leadership", (s, signal) =>
      s.cluster.transferLeadership(request, { signal }),
    );
    return answer.leaderId;
  }
}
