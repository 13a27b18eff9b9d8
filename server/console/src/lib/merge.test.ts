import { expect, test } from "@playwright/test";
import { mergeLists } from "./merge";

test("a merge keeps the additions and the removals of both sides", () => {
  const merge = (base: string, mine: string, theirs: string) =>
    mergeLists([...base], [...mine], [...theirs], String).join("");
  expect(merge("abc", "bcx", "acy")).toBe("cyx");
  expect(merge("a", "ax", "ax")).toBe("ax");
  expect(merge("ab", "ab", "")).toBe("");
  expect(merge("ab", "", "ab")).toBe("");
});
