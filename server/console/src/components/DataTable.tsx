import "./DataTable.css";
import { Button, Group, Table } from "@mantine/core";
import type { Key, ReactNode } from "react";
import type { Paging } from "@/api/queries";
import { formatCount } from "@/lib/format";
import { Footnote, Scroll } from "./layout";

export interface Column<Row> {
  title: string;
  cell: (row: Row) => ReactNode;
  /** Aligns numbers and actions to the right. */
  right?: boolean;
}

/** Returns the column of a row's buttons, or no column if the user may not use them. */
export const actionColumn = <Row,>(allowed: boolean, cell: Column<Row>["cell"]): Column<Row>[] =>
  allowed ? [{ title: "Action", right: true, cell }] : [];

interface Props<Row> {
  columns: Column<Row>[];
  rows: Row[];
  /** Required if rows have actions, so that the focus stays with its row when the list changes. */
  rowKey?: (row: Row) => Key | undefined;
  /** Number of rows that exist, if `rows` may be truncated. */
  total?: number;
  empty?: ReactNode;
  maxHeight?: string;
}

export function DataTable<Row>({ columns, rows, rowKey, total = 0, empty, maxHeight }: Props<Row>) {
  if (rows.length === 0) return empty;
  return (
    <>
      <TableFrame stackable columns={columns} maxHeight={maxHeight}>
        {rows.map((row, index) => (
          <DataRow key={rowKey?.(row) ?? index} columns={columns} row={row} />
        ))}
      </TableFrame>
      {total > rows.length && (
        <Footnote>
          Showing the first {formatCount(rows.length)} of {formatCount(total)}.
        </Footnote>
      )}
    </>
  );
}

interface FrameProps<Row> extends Pick<Props<Row>, "columns" | "maxHeight"> {
  /** Shows each row as a list of labeled values on a narrow screen. */
  stackable?: boolean;
  children: ReactNode;
}

export function TableFrame<Row>({ columns, maxHeight, stackable, children }: FrameProps<Row>) {
  return (
    <Scroll maxHeight={maxHeight}>
      <Table
        className="data-table"
        data-stackable={stackable}
        verticalSpacing={6}
        borderColor="var(--border)"
        stickyHeader={maxHeight !== undefined}
      >
        <Table.Thead>
          <Table.Tr>
            {columns.map(({ title, right }) => (
              <Table.Th key={title} data-right={right}>
                {title}
              </Table.Th>
            ))}
          </Table.Tr>
        </Table.Thead>
        <Table.Tbody>{children}</Table.Tbody>
      </Table>
    </Scroll>
  );
}

export function DataRow<Row>({ columns, row }: { columns: Column<Row>[]; row: Row }) {
  return (
    <Table.Tr>
      {columns.map(({ title, right, cell }) => (
        <Table.Td key={title} data-label={title} data-right={right}>
          {cell(row)}
        </Table.Td>
      ))}
    </Table.Tr>
  );
}

export function Pager({ paging: { page, previous, next }, inline }: { paging: Paging; inline?: boolean }) {
  if (!previous && !next) return null;
  // The disabled attribute would drop the keyboard focus while the next page loads.
  const button = (label: string, go?: () => void) => (
    <Button size="compact-xs" variant="default" onClick={go} aria-disabled={!go} data-disabled={!go}>
      {label}
    </Button>
  );
  return (
    <Group gap="xs" className={inline ? undefined : "panel-footer"}>
      {button("Previous", previous)}
      <span className="secondary">Page {page}</span>
      {button("Next", next)}
    </Group>
  );
}
