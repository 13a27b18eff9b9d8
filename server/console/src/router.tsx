import { createBrowserRouter } from "react-router";
import { IdentityProvider } from "./api/access";
import { Loading } from "./components/states";
import { consoleRoot } from "./lib/root";
import { AuditPage } from "./pages/audit/AuditPage";
import { ClusterPage } from "./pages/cluster/ClusterPage";
import { DeadlocksPage } from "./pages/deadlocks/DeadlocksPage";
import { DoctorPage } from "./pages/doctor/DoctorPage";
import { LockPage } from "./pages/lock/LockPage";
import { LocksPage } from "./pages/locks/LocksPage";
import { NamespacesPage } from "./pages/namespaces/NamespacesPage";
import { OverviewPage } from "./pages/overview/OverviewPage";
import { QuotasPage } from "./pages/quotas/QuotasPage";
import { RolesPage } from "./pages/roles/RolesPage";
import { SessionPage } from "./pages/sessions/SessionPage";
import { SessionsPage } from "./pages/sessions/SessionsPage";
import { completeSignIn, RequireSignIn } from "./pages/sign-in/RequireSignIn";
import { TokensPage } from "./pages/tokens/TokensPage";
import { WaitsPage } from "./pages/waits/WaitsPage";
import { CrashPage, NotFoundPage } from "./shell/errors";
import { NamespaceScope } from "./shell/NamespaceScope";
import { Shell } from "./shell/Shell";

export const router = createBrowserRouter(
  [
    { path: "callback", loader: completeSignIn, Component: Loading, HydrateFallback: Loading },
    {
      element: (
        <RequireSignIn>
          <IdentityProvider>
            <Shell />
          </IdentityProvider>
        </RequireSignIn>
      ),
      ErrorBoundary: CrashPage,
      children: [
        {
          Component: NamespaceScope,
          ErrorBoundary: CrashPage,
          children: [
            { index: true, Component: OverviewPage },
            { path: "locks", Component: LocksPage },
            { path: "locks/detail", Component: LockPage },
            { path: "sessions", Component: SessionsPage },
            { path: "sessions/:id", Component: SessionPage },
            { path: "waits", Component: WaitsPage },
            { path: "deadlocks", Component: DeadlocksPage },
          ],
        },
        { path: "cluster", Component: ClusterPage },
        { path: "doctor", Component: DoctorPage },
        { path: "namespaces", Component: NamespacesPage },
        { path: "roles", Component: RolesPage },
        { path: "tokens", Component: TokensPage },
        { path: "quotas", Component: QuotasPage },
        { path: "audit", Component: AuditPage },
        { path: "*", Component: NotFoundPage },
      ],
    },
  ],
  { basename: consoleRoot.pathname },
);
