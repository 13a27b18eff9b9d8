import { NativeSelect, Stack, Text } from "@mantine/core";
import {
  Gauge,
  KeyRound,
  LayoutDashboard,
  Lock,
  Network,
  Plug,
  RefreshCcwDot,
  ScrollText,
  Server,
  ShieldCheck,
  Stethoscope,
  Workflow,
} from "lucide-react";
import { NavLink, useLocation, useNavigate } from "react-router";
import { useNamespaces } from "@/api/queries";
import { useLinks, useNamespace } from "@/lib/location";

const NAMESPACE_PAGES = [
  { path: "/", label: "Overview", Icon: LayoutDashboard },
  { path: "/locks", label: "Locks", Icon: Lock },
  { path: "/sessions", label: "Sessions", Icon: Plug },
  { path: "/waits", label: "Wait-for graph", Icon: Workflow },
  { path: "/deadlocks", label: "Deadlocks", Icon: RefreshCcwDot },
];

const CLUSTER_PAGES = [
  { path: "/cluster", label: "Cluster", Icon: Server },
  { path: "/doctor", label: "Doctor", Icon: Stethoscope },
  { path: "/namespaces", label: "Namespaces", Icon: Network },
  { path: "/roles", label: "Roles", Icon: ShieldCheck },
  { path: "/tokens", label: "API tokens", Icon: KeyRound },
  { path: "/quotas", label: "Quotas", Icon: Gauge },
  { path: "/audit", label: "Audit log", Icon: ScrollText },
];

export function Navigation() {
  const links = useLinks();
  const navigate = useNavigate();
  const section = `/${useLocation().pathname.split("/")[1]}`;
  const namespace = useNamespace();
  const known = useNamespaces().data?.namespaces.map(({ name }) => name) ?? [];
  const items = (pages: typeof CLUSTER_PAGES) =>
    pages.map(({ path, label, Icon }) => (
      <NavLink key={path} to={links.page(path)} end={path === "/"} className="nav-link">
        <Icon size={16} />
        {label}
      </NavLink>
    ));
  return (
    <Stack gap={2} h="100%">
      <NativeSelect
        label="Namespace"
        size="xs"
        mb="xs"
        data={[...new Set([...known, namespace])]}
        value={namespace}
        onChange={(event) => navigate(links.page(section, { ns: event.target.value }))}
      />
      {items(NAMESPACE_PAGES)}
      <Text size="xs" fw={600} mt="md" mb={4}>
        Administration
      </Text>
      {items(CLUSTER_PAGES)}
      <Text size="xs" c="dimmed" mt="auto" pt="md">
        Times are in {Intl.DateTimeFormat().resolvedOptions().timeZone}
      </Text>
    </Stack>
  );
}
