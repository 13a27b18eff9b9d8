import { expect, test } from "@playwright/test";
import { findMatch } from "./search";

test("a query is literal text in any case", () => {
  expect(findMatch("users/Émile/x", "/émile")).toEqual({ before: "users", match: "/Émile", after: "/x" });
  expect(findMatch("a(b)[c]\\-*", "(B)[c]\\-*")?.before).toBe("a");
  expect(findMatch("abc", "a.c")).toBeUndefined();
  expect(findMatch("abc", "")).toBeUndefined();
});

// HF-9.6
test("every spelling that the server finds is marked", () => {
  const words = [
    ["Émile", "émile", "E\u0301mile", "e\u0301MILE"],
    ["emile", "EMILE"],
    ["ΟΔΟΣ", "οδος", "οδοσ"],
    ["İzmir", "I\u0307zmir", "izmir"],
    ["\ud55c", "\u1112\u1161\u11ab"],
  ];
  const before = "Straße/Cafe\u0301/🔒";
  for (const queries of words) {
    for (const query of queries) {
      const found = words.flat().map((text) => findMatch(`${before}${text}/1`, query));
      expect(found.filter(Boolean)).toEqual(queries.map((match) => ({ before, match, after: "/1" })));
    }
  }
});
