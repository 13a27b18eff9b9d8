import { Outlet } from "react-router";
import { Loading } from "@/components/states";
import { useNamespace } from "@/lib/location";

/** Renders a page once its namespace is known, and resets the page when the namespace changes. */
export function NamespaceScope() {
  const namespace = useNamespace();
  return namespace ? <Outlet key={namespace} /> : <Loading />;
}
