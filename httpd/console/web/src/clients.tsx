// The Clients page: which clients and key prefixes cause the load on the cluster.
import type { ComponentChildren } from "preact";
import { request } from "./api";
import { display, encode, query } from "./bytes";
import { Badge, Card, Choice, Empty, Failure, Notice, Progress, Table } from "./controls";
import { formatCount, formatSize, plural } from "./format";
import { type Route, useLoad } from "./hooks";

/** Rates per second, except for watches and lag. */
interface Usage {
  requests: number;
  errors: number;
  received_bytes: number;
  sent_bytes: number;
  seconds: number;
  watches: number;
  lag: number;
}

interface Row extends Usage {
  name?: string;
  authenticated?: boolean;
  address?: string;
  operation?: string;
  prefix?: string;
}

interface Top {
  total: Usage;
  clients: Row[];
  prefixes: Row[];
  activities: Row[];
  members: number;
  unreachable: { name: string }[];
  restricted: boolean;
}

const measures = {
  Requests: (u: Usage) => u.requests,
  Bytes: (u: Usage) => u.received_bytes + u.sent_bytes,
  Time: (u: Usage) => u.seconds,
  Errors: (u: Usage) => u.errors,
  Watches: (u: Usage) => u.watches,
  Lag: (u: Usage) => u.lag,
};
type Order = keyof typeof measures;
const orders = Object.keys(measures) as Order[];

const formatRate = (n: number) => (n === 0 || n >= 10 ? formatCount(Math.round(n)) : n < 0.1 ? "<0.1" : n.toFixed(1));
const formatBytes = (n: number) => formatSize(Math.ceil(n));
const linkTo = (order: Order, client?: string) => `#/clients?${query({ sort: order.toLowerCase(), client })}`;

export function ClientsPage({ route }: { route: Route }) {
  const { client, sort } = route.parameters;
  const order = orders.find((name) => name.toLowerCase() === sort) ?? "Requests";
  const path = `/v1/top?${query({ sort: order.toLowerCase(), client, limit: client ? "50" : undefined })}`;
  const { data, error } = useLoad((signal) => request<Top>("GET", path, { signal }), [path], 2000);
  return (
    <>
      <div class="toolbar">
        <div>
          <h1>{client ? `Load from ${display(client)}` : "Load on the cluster"}</h1>
          <p class="muted">Averages of the last 15 to 30 seconds, from all members. {client && <a href={linkTo(order)}>Show all clients</a>}</p>
        </div>
        <div class="actions load-order">
          <span class="muted">Sort by</span>
          <Choice label="Sort by" options={orders} value={order} onChange={(order) => (location.hash = linkTo(order, client))} />
        </div>
      </div>
      <Failure error={error} />
      {data && <Report top={data} order={order} />}
    </>
  );
}

function Report({ top, order }: { top: Top; order: Order }) {
  const { total, unreachable } = top;
  const client = (row: Row) => <Client row={row} order={order} />;
  const prefix = (row: Row) => <code>{display(atob(row.prefix!))}</code>;
  const activity = (row: Row) => [row.operation, row.prefix && [<span class="muted"> of </span>, prefix(row)]];
  return (
    <>
      {unreachable.length > 0 && (
        <Notice tone="warning">
          <strong>The report is incomplete.</strong> It lacks the clients of {plural(unreachable.length, "unreachable member")}:{" "}
          {unreachable.map((member) => member.name).join(", ")}.
        </Notice>
      )}
      {top.restricted && <Notice tone="neutral">Only your own requests are shown, because you do not have the root role.</Notice>}
      <div class="figures">
        <Total title="Requests" value={`${formatRate(total.requests)}/s`} detail={`${formatRate(total.errors)} errors/s`} />
        <Total title="Sent to clients" value={`${formatBytes(total.sent_bytes)}/s`} detail={`${formatBytes(total.received_bytes)}/s received`} />
        <Total title="Request time" value={`${formatRate(1000 * total.seconds)} ms/s`} detail="Total duration of one second's requests" />
        <Total title="Open watches" value={formatCount(total.watches)} detail={total.lag ? `Up to ${plural(total.lag, "revision")} behind` : "No lag"} />
      </div>
      <Ranking title="Clients" rows={top.clients} subjects={{ Client: client }} total={total} order={order} />
      <Ranking title="Requests by client" rows={top.activities} subjects={{ Client: client, Request: activity }} total={total} order={order} />
      <Ranking title="Key prefixes" rows={top.prefixes} subjects={{ Prefix: prefix }} total={total} order={order} />
    </>
  );
}

const Total = ({ title, value, detail }: { title: string; value: string; detail: string }) => (
  <section class="card figure">
    <h2>{title}</h2>
    <strong>{value}</strong>
    <span class="muted">{detail}</span>
  </section>
);

function Client({ row, order }: { row: Row; order: Order }) {
  const label = encode(row.name ?? row.address ?? "");
  return (
    <>
      {label ? <a href={linkTo(order, label)}>{row.name ? display(label) : "anonymous"}</a> : "anonymous"} <span class="muted">{row.address}</span>
    </>
  );
}

interface RankingProps {
  title: string;
  rows: Row[];
  /** The leading columns, by heading. */
  subjects: Record<string, (row: Row) => ComponentChildren>;
  total: Usage;
  order: Order;
}

function Ranking({ title, rows, subjects, total, order }: RankingProps) {
  const measure = measures[order];
  const none = <span class="muted">–</span>;
  const cells = (row: Row) => [
    ...Object.values(subjects).map((subject) => subject(row)),
    <Progress label={`Share of ${order.toLowerCase()}`} done={measure(row) / (measure(total) || 1)} total={1} />,
    row.requests ? formatRate(row.requests) : none,
    row.received_bytes ? formatBytes(row.received_bytes) : none,
    row.sent_bytes ? formatBytes(row.sent_bytes) : none,
    row.seconds ? `${formatRate(1000 * row.seconds)}\u00a0ms` : none,
    row.errors ? <Badge tone="bad">{formatRate(row.errors)}</Badge> : none,
    row.watches ? formatCount(row.watches) : none,
    row.lag ? <Badge tone="warning">{formatCount(row.lag)}</Badge> : none,
  ];
  const keyOf = (row: Row) => JSON.stringify([row.name, row.authenticated, row.address, row.operation, row.prefix]);
  const columns = [...Object.keys(subjects), "Share", "Requests/s", "Upload/s", "Download/s", "Waiting/s", "Errors/s", "Watches", "Lag"];
  return (
    <Card title={title}>
      <div class="load">
        {rows.length > 0 ? (
          <Table columns={columns} rows={rows.map((row) => ({ key: keyOf(row), cells: cells(row) }))} />
        ) : (
          <Empty title="No recent requests" />
        )}
      </div>
    </Card>
  );
}
