import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { PolicySchema } from "@gen/auth_pb";
import { GetDirectoryResponseSchema } from "@gen/namespace_pb";
import { expect, test } from "@playwright/test";
import { clustersLeft, type Reach, reachOf } from "./clusters";

const directory = create(GetDirectoryResponseSchema, {
  cluster: "c1",
  directory: "c1",
  clusters: [{ name: "c1" }, { name: "c2", ready: true }, { name: "c3" }, { name: "c4", forgotten: true }],
  namespaces: [{ namespace: "billing", cluster: "c2" }],
});
const left = (reach: Reach) => clustersLeft(directory, reach).map(({ name }) => name);
const adding = (entries: MessageInitShape<typeof PolicySchema>) =>
  left(reachOf(create(PolicySchema), create(PolicySchema, entries)));

// HF-30.15
test("a change leaves the other clusters that it concerns", () => {
  expect(adding({ roles: [{ name: "team" }] })).toEqual(["c2", "c3"]);
  expect(adding({ quotas: [{ principal: "token:a" }] })).toEqual(["c2", "c3"]);
  expect(adding({ quotas: [{ namespace: "*" }] })).toEqual(["c2", "c3"]);
  expect(adding({ quotas: [{ namespace: "billing" }] })).toEqual(["c2"]);
  expect(adding({ quotas: [{ namespace: "default" }] })).toEqual([]);
  expect(left({ token: true })).toEqual(["c3"]);
});
