/** What operators do, repeated until it is answered. */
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

/** What operators do. */
export class Admin {
  /** @internal */
  constructor(private readonly core: Core) {}

  async #do<T extends object>(what: string, call: Call<T>): Promise<T> {
    const timeoutMs = Math.max(ADMIN_TIMEOUT, this.core.config.callTimeoutMs);
    return await this.core.call(what, ADMIN, call, undefined, timeoutMs);
  }

  /** End a grant or a session. If it is gone after an attempt that failed, that is success. */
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

  /** End a grant in the client's namespace, whoever holds it. Its holder is told the reason.
   * If it is gone after an attempt that failed, that counts as success.
   * `ref` is `GRANT-SESSION`, such as a handle's `ref`. Rejects with `INVALID_ARGUMENT` for any other form,
   * and with `NOT_HOLDER` if the session does not hold the grant (HF-5.3). */
  async revokeGrant(ref: string, reason = ""): Promise<void> {
    const { namespace } = this.core.config;
    const request = create(RevokeGrantRequestSchema, { ...parseRef(ref), namespace, reason });
    await this.#end(`revoke grant ${ref}`, (s, signal) =>
      s.admin.revokeGrant(request, { signal }),
    );
  }

  /** End a session with all it holds and waits for.
   * If it is gone after an attempt that failed, that counts as success. */
  async revokeSession(sessionId: bigint, reason = ""): Promise<void> {
    const { namespace } = this.core.config;
    const request = create(RevokeSessionRequestSchema, { sessionId, namespace, reason });
    await this.#end(`revoke session ${sessionId}`, (s, signal) =>
      s.admin.revokeSession(request, { signal }),
    );
  }

  /** Resolved deadlocks, the newest first; the server keeps the last 1000. */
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

  /** The cluster as a node sees it: the one at an endpoint, or whichever answers. */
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

  /** Take a started node in: as a learner first, as a voter once it has caught up. */
  async addMember(nodeId: string, peerAddress: string): Promise<void> {
    const request = create(AddMemberRequestSchema, { nodeId, peerAddress });
    await this.#do(`add member ${nodeId}`, (s, signal) => s.cluster.addMember(request, { signal }));
  }

  /** Make a learner a voter. */
  async promoteMember(nodeId: string): Promise<void> {
    const request = create(PromoteMemberRequestSchema, { nodeId });
    await this.#do(`promote member ${nodeId}`, (s, signal) =>
      s.cluster.promoteMember(request, { signal }),
    );
  }

  /** Take a node out. If an answer is lost the call is repeated, and may then find that it is no member. */
  async removeMember(nodeId: string): Promise<void> {
    const request = create(RemoveMemberRequestSchema, { nodeId });
    await this.#do(`remove member ${nodeId}`, (s, signal) =>
      s.cluster.removeMember(request, { signal }),
    );
  }

  /** Hand leadership to a voter, or to one of the leader's choice. Returns the id of the new leader,
   * empty if it is not known yet. If an answer is lost the call is repeated, so without a `nodeId`
   * leadership may move twice. */
  async transferLeadership(nodeId = ""): Promise<string> {
    const request = create(TransferLeadershipRequestSchema, { nodeId });
    const answer = await this.#do("transfer leadership", (s, signal) =>
      s.cluster.transferLeadership(request, { signal }),
    );
    return answer.leaderId;
  }
}
