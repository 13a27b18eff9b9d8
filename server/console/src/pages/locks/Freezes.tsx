import { useFreezes } from "@/api/queries";
import { describePrefix, ThawButton } from "@/components/Controls";
import { Clipped } from "@/components/cells";
import { DataTable } from "@/components/DataTable";
import { Panel } from "@/components/layout";
import { useNamespace } from "@/lib/location";

/** The frozen prefixes of the namespace, or nothing if it has none. */
export function Freezes() {
  const freezes = useFreezes(useNamespace());
  if (freezes.length === 0) return null;
  return (
    <Panel title="Freezes" description="No new locks are granted under these prefixes">
      <DataTable
        rows={freezes}
        rowKey={({ prefix }) => prefix}
        empty={null}
        columns={[
          { title: "Prefix", cell: ({ prefix }) => <Clipped text={describePrefix(prefix)} /> },
          { title: "Reason", cell: ({ reason }) => <Clipped text={reason} /> },
          { title: "Frozen by", cell: ({ principal }) => <Clipped text={principal} /> },
          { title: "Action", right: true, cell: ({ prefix }) => <ThawButton prefix={prefix} /> },
        ]}
      />
    </Panel>
  );
}
