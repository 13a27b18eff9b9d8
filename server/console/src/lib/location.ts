import { createContext, use } from "react";
import { useSearchParams } from "react-router";

/** The selected namespace. It is empty until the shell has chosen one. */
export const NamespaceContext = createContext("");
export const useNamespace = () => use(NamespaceContext);

/**
 * Returns builders of links within the selected namespace. Lock names go into the query, because
 * browsers and proxies normalize paths such as `a/%2e%2e`.
 */
export function useLinks() {
  const ns = useNamespace();
  const page = (path: string, params: Record<string, string> = {}) =>
    `${path}?${new URLSearchParams(Object.entries({ ns, ...params }).filter(([, value]) => value))}`;
  return {
    page,
    lock: (name: string) => page("/locks/detail", { name }),
    session: (id: bigint) => page(`/sessions/${id}`),
  };
}

/** Keeps a piece of view state in the URL. The empty string removes the parameter. */
export function useParam(name: string) {
  const [params, setParams] = useSearchParams();
  const set = (value: string) => {
    const next = new URLSearchParams(window.location.search);
    if (value) next.set(name, value);
    else next.delete(name);
    setParams(next, { replace: true, preventScrollReset: true });
  };
  return [params.get(name) ?? "", set] as const;
}
