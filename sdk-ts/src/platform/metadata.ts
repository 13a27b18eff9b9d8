/** The default session metadata in Node (HF-11.19). */
import { hostname } from "node:os";
import { basename, isAbsolute } from "node:path";

const MAX_PART_CHARACTERS = 64;

type Process = Pick<NodeJS.Process, "argv" | "execArgv" | "execPath" | "pid">;

/** Describes a process, as in `billing.js, app-1, pid 42`. */
export function processMetadata({ argv, execArgv, execPath, pid }: Process = process): string {
  const [executable, script = ""] = argv;
  // With --eval or --print, or after the program has shifted argv, argv[1] is an argument.
  const evaluates = execArgv.some((flag) => /^(-e|-p|-pe|--eval|--print)(=|$)/.test(flag));
  const program = !evaluates && executable === execPath && isAbsolute(script) ? script : execPath;
  return `${truncate(basename(program))}, ${truncate(host() || "unknown host")}, pid ${pid}`;
}

function host(): string {
  try {
    return hostname();
  } catch {
    return ""; // a sandbox may deny the call
  }
}

function truncate(text: string): string {
  return Array.from(text).slice(0, MAX_PART_CHARACTERS).join("");
}
