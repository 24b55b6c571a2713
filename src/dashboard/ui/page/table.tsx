import type { ComponentChildren, JSX } from 'preact';
import { useRef } from 'preact/hooks';
import { TruncatesNames } from './names.js';
import { useStableRows } from './stable-rows.js';

export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => ComponentChildren;
  readonly isNumber?: boolean;
}

interface TableProps<Row> {
  /** The accessible name of the table. */
  readonly label: string;
  /** The first column is the row header. */
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  /** Identifies a row across updates. Rows with the same key are distinguished by their order. */
  readonly keyOf: (row: Row) => string;
}

/**
 * Shows a table. The roles are explicit because browsers drop them when a narrow window lays the rows out as
 * blocks.
 */
export function Table<Row>({ label, columns, rows, keyOf }: TableProps<Row>): JSX.Element {
  const body = useRef<HTMLTableSectionElement>(null);
  const stable = useStableRows(withUniqueKeys(rows, keyOf), ({ key }) => key, body);
  return (
    <table role="table" aria-label={label}>
      <thead role="rowgroup">
        <tr role="row">
          {columns.map(({ title, isNumber }) => (
            <th role="columnheader" scope="col" key={title} class={isNumber ? 'number' : undefined}>
              {title}
            </th>
          ))}
        </tr>
      </thead>
      <TruncatesNames.Provider value>
        <tbody role="rowgroup" ref={body}>
          {stable.rows.map((each) => (
            <tr
              role="row"
              key={each.key}
              data-key={each.key}
              class={stable.isRemoved(each) ? 'removed' : undefined}
            >
              {columns.map((column, index) => (
                <Cell key={column.title} column={column} row={each.row} isFirst={index === 0} />
              ))}
            </tr>
          ))}
        </tbody>
      </TruncatesNames.Provider>
    </table>
  );
}

function withUniqueKeys<Row>(rows: readonly Row[], keyOf: (row: Row) => string): { row: Row; key: string }[] {
  const counts = new Map<string, number>();
  return rows.map((row) => {
    const key = keyOf(row);
    const earlier = counts.get(key) ?? 0;
    counts.set(key, earlier + 1);
    return { row, key: `${earlier} ${key}` };
  });
}

interface CellProps<Row> {
  readonly column: Column<Row>;
  readonly row: Row;
  readonly isFirst: boolean;
}

function Cell<Row>({ column, row, isFirst }: CellProps<Row>): JSX.Element {
  const content = column.cell(row);
  const className = column.isNumber ? 'number' : undefined;
  return isFirst ? (
    <th role="rowheader" scope="row" class={className}>
      {content}
    </th>
  ) : (
    <td role="cell" data-title={column.title} class={className}>
      {content}
    </td>
  );
}
