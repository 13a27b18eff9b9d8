import { Breadcrumbs } from "@mantine/core";
import { Link } from "react-router";
import { useLinks } from "@/lib/location";
import { Clipped } from "./cells";

/** Links each ancestor of a name to its place in the lock tree. */
export function LockPath({ name }: { name: string }) {
  const links = useLinks();
  const segments = name.split("/");
  return (
    <Breadcrumbs separatorMargin={6}>
      <Link to={links.page("/locks")}>All locks</Link>
      {segments.map((segment, index) => {
        const prefix = segments.slice(0, index + 1).join("/");
        return (
          <Clipped key={prefix} text={segment} to={prefix === name ? undefined : links.page("/locks", { prefix })} />
        );
      })}
    </Breadcrumbs>
  );
}
