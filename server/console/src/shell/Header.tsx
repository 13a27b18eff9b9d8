import {
  ActionIcon,
  Box,
  Group,
  Kbd,
  Text,
  TextInput,
  useComputedColorScheme,
  useMantineColorScheme,
} from "@mantine/core";
import { useHotkeys } from "@mantine/hooks";
import { LogOut, type LucideIcon, Moon, Pause, Play, Search, Sun } from "lucide-react";
import { type ReactNode, useRef, useState } from "react";
import { useNavigate } from "react-router";
import { useIdentity } from "@/api/access";
import { credentials, signOut } from "@/api/credentials";
import { paused, queryClient } from "@/api/queries";
import { Clipped } from "@/components/cells";
import { useLinks, useParam } from "@/lib/location";
import logo from "../logo.svg";
import { HealthTag } from "./Health";

export function Header({ burger }: { burger: ReactNode }) {
  const isPaused = paused.useValue();
  const { token } = credentials.useValue();
  const principal = useIdentity().data?.principal;
  const { setColorScheme } = useMantineColorScheme();
  const otherScheme = useComputedColorScheme() === "dark" ? "light" : "dark";
  return (
    <Group h="100%" px="sm" gap={8} wrap="nowrap">
      {burger}
      <Group gap={8} w={200} flex="none" visibleFrom="sm">
        <img src={logo} alt="" width={26} height={26} />
        <Text fz={16} fw={600}>
          Holdfast
        </Text>
      </Group>
      <SearchBox />
      <Box visibleFrom="xs">
        <HealthTag />
      </Box>
      <IconButton
        Icon={isPaused ? Play : Pause}
        label={isPaused ? "Resume live updates" : "Pause live updates"}
        onClick={() => paused.set(!isPaused)}
      />
      <IconButton
        Icon={otherScheme === "dark" ? Moon : Sun}
        label={`Switch to the ${otherScheme} theme`}
        onClick={() => setColorScheme(otherScheme)}
      />
      {principal && (
        <Box visibleFrom="md" ml={6}>
          <Clipped text={principal} />
        </Box>
      )}
      {token && <IconButton Icon={LogOut} label="Sign out" onClick={() => signOut()} />}
    </Group>
  );
}

function IconButton({ Icon, label, onClick }: { Icon: LucideIcon; label: string; onClick: () => void }) {
  return (
    <ActionIcon variant="default" size={30} aria-label={label} title={label} onClick={onClick}>
      <Icon size={15} />
    </ActionIcon>
  );
}

function SearchBox() {
  const [query] = useParam("q");
  const [draft, setDraft] = useState(query);
  const input = useRef<HTMLInputElement>(null);
  const links = useLinks();
  const navigate = useNavigate();
  // An effect would run later, and could erase what has been typed on the new page.
  const [shownQuery, setShownQuery] = useState(query);
  if (query !== shownQuery) {
    setShownQuery(query);
    setDraft(query);
  }
  // Many keyboard layouts need Shift for a slash.
  useHotkeys(["/", "shift+/", "mod+K"].map((key) => [key, () => input.current?.focus()]));
  return (
    <Box component="search" flex={1}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          // Searches are not polled, so repeating one must read it again.
          if (draft.trim() === query) queryClient.invalidateQueries();
          navigate(links.page("/locks", { q: draft.trim() }));
        }}
      >
        <TextInput
          ref={input}
          type="search"
          size="xs"
          maw={420}
          aria-label="Search locks and clients"
          placeholder="Search locks and clients"
          leftSection={<Search size={14} />}
          rightSection={<Kbd size="xs">/</Kbd>}
          value={draft}
          onChange={(event) => setDraft(event.target.value)}
        />
      </form>
    </Box>
  );
}
