import type { SuspectedDeadlock } from "@gen/admin_pb";

/** Says what a suspected deadlock means and what to do about it (HF-8.8). */
export function describeSuspected({ sessions }: SuspectedDeadlock) {
  const remedy =
    "stop a client or revoke a grant. To prevent it, acquire the locks in one request or in a fixed order.";
  return sessions.length === 1
    ? {
        title: "A session waits for its own grant",
        advice: `This is harmless if another task of the client holds the lock and is only slow. If it is stuck, ${remedy}`,
      }
    : {
        title: "Sessions wait for each other",
        advice: `Each waits for the next, and the last for the first. If they are stuck, ${remedy}`,
      };
}
