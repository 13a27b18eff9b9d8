import "./Shell.css";
import { AppShell, Burger, Drawer, Stack } from "@mantine/core";
import { useDidUpdate, useDisclosure } from "@mantine/hooks";
import { useRef, useState } from "react";
import { Outlet, ScrollRestoration, useLocation } from "react-router";
import { useNamespaces } from "@/api/queries";
import { OutagesProvider } from "@/components/Age";
import { RevokeProvider } from "@/components/Revoke";
import { NamespaceContext, useParam } from "@/lib/location";
import { Header } from "./Header";
import { HealthBanner } from "./Health";
import { Navigation } from "./Navigation";
import { Toast } from "./Toast";

/** Returns the namespace in the URL or else one that the user may read, preferably `default`. */
function useSelectedNamespace() {
  const [selected] = useParam("ns");
  const { data, error } = useNamespaces();
  const [fallback, setFallback] = useState("");
  if (data && !fallback) {
    const names = data.namespaces.map(({ name }) => name);
    setFallback(names.includes("default") ? "default" : (names[0] ?? "default"));
  }
  return selected || fallback || (error ? "default" : "");
}

export function Shell() {
  const [menuOpen, menu] = useDisclosure();
  const main = useRef<HTMLElement>(null);
  const { pathname, key } = useLocation();
  const focusMain = () => main.current?.focus({ preventScroll: true });
  useDidUpdate(focusMain, [pathname]);
  useDidUpdate(menu.close, [key]);

  return (
    <NamespaceContext value={useSelectedNamespace()}>
      <a className="skip-link" href="#main">
        Skip to content
      </a>
      <AppShell
        header={{ height: 50 }}
        navbar={{ width: 200, breakpoint: "sm", collapsed: { mobile: true } }}
        padding={{ base: "sm", sm: "lg" }}
        transitionDuration={0}
      >
        <AppShell.Header>
          <Header burger={<Burger size="sm" hiddenFrom="sm" onClick={menu.open} aria-label="Open navigation" />} />
        </AppShell.Header>
        <AppShell.Navbar p="sm" visibleFrom="sm" aria-label="Main">
          <Navigation />
        </AppShell.Navbar>
        <Drawer
          opened={menuOpen}
          onClose={menu.close}
          size={260}
          title="Navigation"
          closeButtonProps={{ "aria-label": "Close" }}
        >
          <Navigation />
        </Drawer>
        <AppShell.Main id="main" ref={main} tabIndex={-1}>
          <Stack maw={1600} mx="auto">
            <HealthBanner />
            <OutagesProvider>
              <RevokeProvider>
                <Outlet />
              </RevokeProvider>
            </OutagesProvider>
          </Stack>
        </AppShell.Main>
      </AppShell>
      <Toast />
      <ScrollRestoration />
    </NamespaceContext>
  );
}
