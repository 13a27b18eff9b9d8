import { Navigate, Outlet, useLocation } from "react-router";
import { useIdentity, useMayOpen } from "@/api/access";
import { Loading } from "@/components/states";
import { readsAny } from "@/lib/access";
import { useNamespace } from "@/lib/location";

/** Renders a page once its namespace is known, and resets the page when the namespace changes. */
export function NamespaceScope() {
  const namespace = useNamespace();
  const { pathname, search } = useLocation();
  const identity = useIdentity().data;
  const mayOpen = useMayOpen();
  // The start page of a user who may read no locks.
  if (identity && pathname === "/" && !search && !mayOpen(readsAny)) return <Navigate to="/cluster" replace />;
  return namespace ? <Outlet key={namespace} /> : <Loading />;
}
