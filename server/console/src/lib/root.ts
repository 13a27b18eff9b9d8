/**
 * The URL of the console, which ends with `/ui/`. A proxy may have added a prefix that the node does not know, so it
 * is derived from the URL of the bundle in `assets/`. The development server has the console at its root.
 */
export const consoleRoot = new URL(import.meta.env.DEV ? "/" : "..", String(import.meta.url));

/** The base URL of the API, below the same prefix as the console. */
export const apiRoot = new URL("..", consoleRoot);

/** Returns the URL of a route in the console of another node. This node's prefix does not apply there. */
export const consoleUrl = (endpoint: string, route: string) => `${endpoint.replace(/\/$/, "")}/ui${route}`;
