import { BrowseService, type LockSummary } from "@gen/browse_pb";
import { ActionIcon, Center, Group, Table } from "@mantine/core";
import { useSet } from "@mantine/hooks";
import { ChevronDown, ChevronRight, Lock } from "lucide-react";
import { Fragment, type ReactNode } from "react";
import { Refresh, usePage } from "@/api/queries";
import { Clipped, LockLink } from "@/components/cells";
import { DataRow, Pager, TableFrame } from "@/components/DataTable";
import { Empty, ReadState, ReadTimeContext, readTimeOf } from "@/components/states";
import { useNamespace } from "@/lib/location";
import { nameColumn, summaryColumns } from "./columns";

const INDENT = 22;

/** Shows one page of each expanded level, so its cost does not depend on the number of locks. */
export function LockTree({ root }: { root: string }) {
  return (
    <TableFrame columns={[nameColumn, ...summaryColumns]}>
      <Level parent={root} depth={0} />
    </TableFrame>
  );
}

function Level({ parent, depth }: { parent: string; depth: number }) {
  // The level keeps this state, because a busy name disappears whenever it is briefly unused.
  const expanded = useSet<string>();
  const [read, paging] = usePage(
    BrowseService.method.listChildren,
    { namespace: useNamespace(), parent },
    { rows: (response) => response.locks, size: depth === 0 ? 50 : 25, refresh: Refresh.medium },
  );

  const nameCell = ({ name, hasChildren, restricted }: LockSummary) => {
    const open = expanded.has(name);
    const segment = name.slice(name.lastIndexOf("/") + 1);
    return (
      <Group gap={4} wrap="nowrap" pl={depth * INDENT} miw={{ sm: 280 }}>
        {hasChildren ? (
          <ActionIcon
            variant="subtle"
            color="gray"
            size={24}
            aria-label={`Locks below ${name}`}
            aria-expanded={open}
            onClick={() => (open ? expanded.delete(name) : expanded.add(name))}
          >
            {open ? <ChevronDown size={15} /> : <ChevronRight size={15} />}
          </ActionIcon>
        ) : (
          <Center w={24} h={24} c="dimmed" flex="none">
            <Lock size={13} />
          </Center>
        )}
        {restricted ? <Clipped text={segment} /> : <LockLink name={name} label={segment} />}
      </Group>
    );
  };
  const wideRow = (content: ReactNode) => (
    <Table.Tr>
      <Table.Td colSpan={summaryColumns.length + 1} pl={20 + depth * INDENT}>
        {content}
      </Table.Td>
    </Table.Tr>
  );

  return (
    <ReadTimeContext value={readTimeOf(read)}>
      {(!read.data || read.stale) && wideRow(<ReadState read={read} />)}
      {read.data?.rows.length === 0 &&
        wideRow(
          depth > 0 ? (
            <span className="secondary">No longer in use</span>
          ) : (
            <Empty title="No locks here">
              A lock is listed while someone holds it or waits for it. Search for its full name to see its history.
            </Empty>
          ),
        )}
      {read.data?.rows.map((lock) => (
        <Fragment key={lock.name}>
          <DataRow row={lock} columns={[{ ...nameColumn, cell: nameCell }, ...summaryColumns]} />
          {lock.hasChildren && expanded.has(lock.name) && <Level parent={lock.name} depth={depth + 1} />}
        </Fragment>
      ))}
      {(paging.previous || paging.next) && wideRow(<Pager paging={paging} inline />)}
    </ReadTimeContext>
  );
}
