import { consoleUrl } from "@/lib/root";

/** Links to a page in the console of another cluster. The user's credentials are not passed on. */
export function ClusterLink({ endpoints, to, label }: { endpoints: string[]; to: string; label: string }) {
  const endpoint = endpoints.find((url) => url.startsWith("https://") || url.startsWith(`${location.protocol}//`));
  return endpoint ? <a href={consoleUrl(endpoint, to)}>{label}</a> : label;
}
