import { expect, test } from "@playwright/test";
import { findMatch } from "./search";

test("a query is literal text in any case", () => {
  expect(findMatch("users/Émile/x", "/émile")).toEqual({ before: "users", match: "/Émile", after: "/x" });
  expect(findMatch("a(b)[c]\\-*", "(B)[c]\\-*")?.before).toBe("a");
  expect(findMatch("abc", "a.c")).toBeUndefined();
  expect(findMatch("abc", "")).toBeUndefined();
});
