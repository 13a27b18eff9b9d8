import { defineConfig } from "eslint/config";
import tseslint from "typescript-eslint";

export default defineConfig(
  { ignores: ["**/dist", "**/build", "**/docs", "**/gen"] },
  { linterOptions: { reportUnusedDisableDirectives: "error" } },
  tseslint.configs.strictTypeChecked,
  {
    languageOptions: {
      parserOptions: {
        project: ["./tsconfig.test.json", "../conformance/drivers/ts/tsconfig.json", "../conformance/bench/workers/ts/tsconfig.json"],
        tsconfigRootDir: import.meta.dirname,
      },
    },
    rules: {
      // Numbers, bigints and booleans have unambiguous string forms.
      "@typescript-eslint/restrict-template-expressions": [
        "error",
        { allowNumber: true, allowBoolean: true },
      ],
      // `() => controller.abort()` reads better without braces.
      "@typescript-eslint/no-confusing-void-expression": ["error", { ignoreArrowShorthand: true }],
      // After a bounds check, the alternative to `!` is an unreachable branch.
      "@typescript-eslint/no-non-null-assertion": "off",
      // Caught values and abort reasons have type `unknown` and are rethrown unchanged.
      "@typescript-eslint/only-throw-error": "off",
      "@typescript-eslint/prefer-promise-reject-errors": "off",
      // Type narrowing ignores state that changes during a call or an `await`.
      "@typescript-eslint/no-unnecessary-condition": "off",
      "max-lines": ["error", 500],
      "max-lines-per-function": ["error", { max: 75, skipComments: true }],
    },
  },
  {
    files: ["**/src/**"],
    ignores: ["**/src/platform/timers.ts", "**/src/testing.ts"],
    rules: {
      "no-restricted-globals": [
        "error",
        { name: "setTimeout", message: "Use startTimer, which does not keep the process alive." },
        { name: "setInterval", message: "Use startInterval, which does not keep the process alive." },
      ],
    },
  },
  { files: ["**/*.js"], ...tseslint.configs.disableTypeChecked },
  {
    files: ["**/test/**"],
    rules: {
      // node:test awaits these promises itself.
      "@typescript-eslint/no-floating-promises": ["error", {
        allowForKnownSafeCalls: [
          { from: "package", name: ["test", "describe", "before", "after", "beforeEach", "afterEach"], package: "node:test" },
        ],
      }],
      "max-lines-per-function": "off",
    },
  },
);
