import { BrowseService } from "@gen/browse_pb";
import { type GetDirectoryResponse, NamespaceService } from "@gen/namespace_pb";
import { Fragment, useEffect } from "react";
import { useAllowed } from "@/api/access";
import { Refresh, useRead } from "@/api/queries";
import { clustersLeft, lastChange } from "@/lib/clusters";
import { printable } from "@/lib/format";
import { ClusterLink } from "./ClusterLink";
import { Notice } from "./states";

const COMMANDS = { roles: "holdfast role", quotas: "holdfast quota", tokens: "holdfast auth token" };
type Props = { page: keyof typeof COMMANDS };

/** In a sharded deployment, lists the clusters that a page does not show and that its last change has not reached (HF-30.15). */
export function OtherClusters({ page }: Props) {
  const sharded = useRead(BrowseService.method.listNamespaces, { pageSize: 1 }, Refresh.slow).data?.sharded;
  const mayList = useAllowed("monitor");
  useEffect(() => () => lastChange.set(undefined), []);
  if (!sharded) return null;
  return mayList ? <Listed page={page} /> : <Unlisted page={page} />;
}

function Unlisted({ page }: Props) {
  return (
    <Notice tone="warning" title="This page covers one cluster">
      The other clusters of this deployment have their own {page}.
    </Notice>
  );
}

function Listed({ page }: Props) {
  const directory = useRead(NamespaceService.method.getDirectory, {}, Refresh.slow).data;
  const change = lastChange.useValue();
  if (!directory) return <Unlisted page={page} />;
  const left = change ? clustersLeft(directory, change) : [];
  const command = <code className="mono">{COMMANDS[page]}</code>;
  if (left.length > 0) {
    return (
      <Notice tone="danger" title="The change is incomplete">
        It was made in cluster {printable(directory.cluster)}, but not in <Links clusters={left} page={page} />. Repeat
        it there, or with {command}, which covers all clusters.
      </Notice>
    );
  }
  const others = clustersLeft(directory, {});
  if (others.length === 0) return null;
  return (
    <Notice tone="warning" title={`This page covers cluster ${printable(directory.cluster)}`}>
      See also the {page} of <Links clusters={others} page={page} />, or use {command}, which covers all clusters.
      {page === "tokens" && ` Only cluster ${printable(directory.directory)} passes its tokens on to the others.`}
    </Notice>
  );
}

function Links({ clusters, page }: Props & { clusters: GetDirectoryResponse["clusters"] }) {
  return clusters.map(({ name, endpoints }, i) => (
    <Fragment key={name}>
      {i > 0 && ", "}
      <ClusterLink endpoints={endpoints} to={`/${page}`} label={`cluster ${printable(name)}`} />
    </Fragment>
  ));
}
