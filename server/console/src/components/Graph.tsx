import "./Graph.css";
import { graphlib, layout } from "@dagrejs/dagre";
import { type ReactNode, useId } from "react";
import { LockLink } from "./cells";
import { Scroll, type Tone } from "./layout";

export interface GraphNode {
  id: string;
  tone: Tone;
  status: ReactNode;
  content: ReactNode;
}

/** States that `from` waits for `to` on a lock. Without one, the request of `to` is nested in a grant of `from`. */
export interface GraphEdge {
  from: string;
  to: string;
  lock?: string;
}

interface Point {
  x: number;
  y: number;
}

const NODE_SIZE = { width: 240, height: 70 };
const LABEL_SIZE = { width: 150, height: 24 };

/** Joins points with curves that start and end horizontally. */
function curve(points: Point[]): string {
  return points
    .map(({ x, y }, index) => {
      const previous = points[index - 1];
      if (!previous) return `M${x},${y}`;
      const middle = (previous.x + x) / 2;
      return `C${middle},${previous.y} ${middle},${y} ${x},${y}`;
    })
    .join("");
}

/** Returns where an edge that continues to `toward` meets the left or right side of a node. */
function port(node: Point, toward: Point, inset: number): Point {
  const offset = Math.max(-26, Math.min(26, (toward.y - node.y) / 3));
  return { x: node.x + Math.sign(toward.x - node.x) * (NODE_SIZE.width / 2 + inset), y: node.y + offset };
}

interface Props {
  label: string;
  nodes: GraphNode[];
  edges: GraphEdge[];
  /** Puts the owners at which the arrows end at the top left, which is in view however large the graph is. */
  rootsFirst?: boolean;
}

/** Draws owners from left to right. Nodes and labels are HTML, so they are ordinary text and links. */
export function Graph({ label, nodes, edges, rootsFirst }: Props) {
  const arrow = useId();
  const graph = new graphlib.Graph({ multigraph: true });
  graph.setGraph({
    rankdir: "LR",
    align: rootsFirst ? "UL" : undefined,
    nodesep: 14,
    ranksep: 64,
    marginx: 16,
    marginy: 20,
  });
  for (const node of nodes) graph.setNode(node.id, { ...NODE_SIZE });
  // The holders for which an owner waits can include itself, if it has some permits of a semaphore.
  for (const { from, to, lock } of edges.filter(({ from, to }) => from !== to))
    graph.setEdge(rootsFirst ? to : from, rootsFirst ? from : to, { ...LABEL_SIZE, labelpos: "c" }, lock);
  layout(graph);

  const { width, height } = graph.graph();
  const routes = graph.edges().map((edge) => {
    const { x, y, points } = graph.edge(edge);
    const [from, to] = (rootsFirst ? [edge.w, edge.v] : [edge.v, edge.w]).map((id) => graph.node(id));
    // An edge runs horizontally behind its label.
    const reach = Math.sign(to.x - from.x) * (LABEL_SIZE.width / 2 - 15);
    const bends = (rootsFirst ? points.toReversed() : points).slice(1, -1).flatMap((point: Point) => [
      { ...point, x: point.x - reach },
      { ...point, x: point.x + reach },
    ]);
    const path = curve([port(from, bends[0], 0), ...bends, port(to, bends.at(-1), 7)]);
    return { key: JSON.stringify(edge), lock: edge.name ?? "", x, y, path };
  });
  return (
    <Scroll maxHeight="70vh">
      <figure className="graph" aria-label={label} style={{ width }}>
        <svg width={width} height={height} aria-hidden="true">
          <marker id={arrow} markerWidth={7} markerHeight={8} refY={4} orient="auto" markerUnits="userSpaceOnUse">
            <path d="M0,0 L7,4 L0,8z" fill="currentColor" />
          </marker>
          {routes.map(({ key, path }) => (
            <path key={key} d={path} fill="none" stroke="currentColor" markerEnd={`url(#${arrow})`} />
          ))}
        </svg>
        {nodes.map(({ id, tone, status, content }) => (
          <div
            key={id}
            className="graph-node"
            data-tone={tone}
            style={{ ...NODE_SIZE, left: graph.node(id).x, top: graph.node(id).y }}
          >
            <div className="graph-status">{status}</div>
            {content}
          </div>
        ))}
        {routes.map(({ key, lock, x, y }) => (
          <div key={key} className="graph-label" style={{ left: x, top: y, maxWidth: LABEL_SIZE.width }}>
            {lock ? <LockLink name={lock} /> : <span className="secondary">nested acquire</span>}
          </div>
        ))}
      </figure>
    </Scroll>
  );
}
