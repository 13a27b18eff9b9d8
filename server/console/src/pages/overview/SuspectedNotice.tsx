import { AdminService } from "@gen/admin_pb";
import { Link } from "react-router";
import { Refresh, useRead } from "@/api/queries";
import { Notice } from "@/components/states";
import { plural } from "@/lib/format";
import { useLinks, useNamespace } from "@/lib/location";

/** Points to the deadlocks that the cluster will not resolve (HF-8.8). */
export function SuspectedNotice() {
  const links = useLinks();
  const { data } = useRead(
    AdminService.method.listDeadlocks,
    { namespace: useNamespace(), pageSize: 10 },
    Refresh.medium,
  );
  if (!data?.suspected.length) return null;
  const count = plural(data.suspected.length, "suspected deadlock");
  return (
    <Notice tone="warning" title={data.suspectedIncomplete ? `At least ${count}` : count}>
      The cluster does not resolve these. <Link to={links.page("/deadlocks")}>See who waits for whom</Link>.
    </Notice>
  );
}
