/** Run-time checks of arguments, for callers that the type checker does not see. */
import { invalidArgument } from "./errors.js";

/** A constraint on one value. */
export interface Rule {
  /** Completes the sentence "expected ...". */
  readonly expected: string;
  accepts(value: unknown): boolean;
}

/** One rule for each option. The compiler keeps a schema in step with its interface. */
export type Schema<Options> = Readonly<Record<keyof Options, Rule>>;

export const STRING: Rule = { expected: "a string", accepts: (v) => typeof v === "string" };
export const BOOLEAN: Rule = { expected: "a boolean", accepts: (v) => typeof v === "boolean" };
export const INTEGER: Rule = { expected: "an integer", accepts: Number.isInteger };
export const FUNCTION: Rule = { expected: "a function", accepts: (v) => typeof v === "function" };
export const ARRAY: Rule = { expected: "an array", accepts: Array.isArray };
export const OBJECT: Rule = {
  expected: "an object",
  // Excludes arrays, promises and signals, but not class instances or objects from another realm.
  accepts: (v) => Object.prototype.toString.call(v) === "[object Object]",
};

export function oneOf(...values: string[]): Rule {
  return { expected: values.map(describe).join(" or "), accepts: (v) => values.includes(v as string) };
}

export function hasMethod(value: unknown, name: string): boolean {
  return typeof (value as Record<string, unknown> | null | undefined)?.[name] === "function";
}

export function withMethods(expected: string, ...names: string[]): Rule {
  return { expected, accepts: (v) => names.every((name) => hasMethod(v, name)) };
}

/** Returns a schema without some of its options. */
export function omit<S extends object, K extends keyof S & string>(schema: S, ...names: K[]): Omit<S, K> {
  return Object.fromEntries(Object.entries(schema).filter(([name]) => !names.includes(name as K))) as Omit<S, K>;
}

/** Throws `INVALID_ARGUMENT` unless the rule accepts the value. */
export function checkValue(field: string, value: unknown, rule: Rule): void {
  if (!rule.accepts(value)) throw invalidArgument(field, `expected ${rule.expected}, got ${describe(value)}`);
}

/** Returns the options, or throws `INVALID_ARGUMENT` for one that is unknown or has the wrong type. */
export function checkOptions<T extends object>(options: T, schema: Schema<T>, prefix = ""): T {
  checkValue("options", options, OBJECT);
  for (const [name, value] of Object.entries(options)) {
    if (!Object.hasOwn(schema, name)) {
      const hint = suggest(name, Object.keys(schema));
      throw invalidArgument(prefix + name, `unknown option; ${hint}`, { hint });
    }
    if (value !== undefined) checkValue(prefix + name, value, schema[name as keyof T]);
  }
  return options;
}

/** Names that other libraries use, by their stem. */
const SYNONYMS = new Map([
  ["timeout", ["waitMs", "callTimeoutMs"]],
  ["ttl", ["leaseMs"]],
  ["url", ["endpoints"]],
  ["host", ["endpoints"]],
  ["abortsignal", ["signal"]],
]);

/** Drops case, separators, a unit and a plural. */
function stem(name: string): string {
  return name
    .toLowerCase()
    .replace(/[_-]/g, "")
    .replace(/(ms|millis|seconds|secs?|s)$/, "");
}

function suggest(name: string, known: string[]): string {
  const wanted = stem(name);
  const match = known.find((k) => stem(k) === wanted) ?? SYNONYMS.get(wanted)?.find((k) => known.includes(k));
  return match === undefined ? `valid options are ${known.join(", ")}` : `did you mean ${match}?`;
}

/** Describes a value without printing objects or long strings, which may be key material. */
function describe(value: unknown): string {
  if (typeof value === "string" && value.length <= 40) return JSON.stringify(value);
  if (value === null || value === undefined || typeof value === "number" || typeof value === "boolean")
    return String(value);
  return `a value of type ${Object.prototype.toString.call(value).slice("[object ".length, -1)}`;
}
