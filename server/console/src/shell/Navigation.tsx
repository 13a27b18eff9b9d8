import { NativeSelect, Stack, Text } from "@mantine/core";
import {
  Gauge,
  KeyRound,
  LayoutDashboard,
  Lock,
  type LucideIcon,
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
import { useMayOpen } from "@/api/access";
import { useNamespaces } from "@/api/queries";
import { allows, type RuleFields, readsAny } from "@/lib/access";
import { useLinks, useNamespace } from "@/lib/location";

interface Item {
  path: string;
  label: string;
  Icon: LucideIcon;
  /** Reports whether a user with these rules may open the page. */
  needs: (rules: RuleFields[], namespace: string) => boolean;
}

const anyone = () => true;
const action = (name: string) => (rules: RuleFields[]) => allows(rules, name);

const NAMESPACE_PAGES: Item[] = [
  { path: "/", label: "Overview", Icon: LayoutDashboard, needs: readsAny },
  { path: "/locks", label: "Locks", Icon: Lock, needs: readsAny },
  { path: "/sessions", label: "Sessions", Icon: Plug, needs: readsAny },
  { path: "/waits", label: "Wait-for graph", Icon: Workflow, needs: readsAny },
  { path: "/deadlocks", label: "Deadlocks", Icon: RefreshCcwDot, needs: readsAny },
];

const CLUSTER_PAGES: Item[] = [
  { path: "/cluster", label: "Cluster", Icon: Server, needs: anyone },
  { path: "/doctor", label: "Doctor", Icon: Stethoscope, needs: action("monitor") },
  { path: "/namespaces", label: "Namespaces", Icon: Network, needs: action("monitor") },
  { path: "/roles", label: "Roles", Icon: ShieldCheck, needs: anyone },
  { path: "/tokens", label: "API tokens", Icon: KeyRound, needs: action("audit") },
  { path: "/quotas", label: "Quotas", Icon: Gauge, needs: action("audit") },
  { path: "/audit", label: "Audit log", Icon: ScrollText, needs: action("audit") },
];

export function Navigation() {
  const links = useLinks();
  const navigate = useNavigate();
  const section = `/${useLocation().pathname.split("/")[1]}`;
  const namespace = useNamespace();
  const known = useNamespaces().data?.namespaces.map(({ name }) => name) ?? [];
  const mayOpen = useMayOpen();
  const items = (pages: Item[]) =>
    pages
      .filter(({ needs }) => mayOpen((rules) => needs(rules, namespace)))
      .map(({ path, label, Icon }) => (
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
