/** Receives the client's log messages. `console` satisfies this interface. */
export interface Logger {
  info?(message: string): void;
  warn?(message: string): void;
  error?(message: string): void;
}

/** Wraps an optional logger to prefix its messages and swallow its exceptions. */
export function safeLogger(logger: Logger | undefined): Logger {
  const logAt = (level: "info" | "warn" | "error") => (message: string) => {
    try {
      logger?.[level]?.(`holdfast: ${message}`);
    } catch {
      // A logging failure must not interrupt lease renewal.
    }
  };
  return { info: logAt("info"), warn: logAt("warn"), error: logAt("error") };
}
