// The Locks page: who holds each lock and who waits for it, and the leases that keep them alive.
import { useState } from "preact/hooks";
import { callV3, request } from "./api";
import { type Author, AuthorName } from "./author";
import { type Bytes, display, encode, query } from "./bytes";
import { Badge, Card, Dialog, DialogButton, type DialogProps, Empty, Failure, Notice, Table, Time, useCommands } from "./controls";
import { formatZonedClock, formatCount, formatDuration, formatTime, plural } from "./format";
import { type Route, useLoad } from "./hooks";
import { clockSkewOf, useOverview } from "./overview";

// These types mirror those in httpd/inspect.

interface Excerpt {
  bytes: string;
  truncated?: boolean;
}

interface LeaseStatus {
  id: string;
  ttl: number;
  remaining_ms: number;
  idle_ms: number;
  owner: Author;
  granted?: string;
}

interface Lease extends LeaseStatus {
  keys: Excerpt[];
  key_count: number;
}

interface Contender {
  key: Excerpt;
  value: Excerpt;
  client: Author;
  requested?: string;
  lease?: LeaseStatus;
}

interface Lock {
  name: string;
  kind: "queue" | "key";
  holder: Contender;
  acquired?: string;
  waiters: Contender[];
  waiter_count: number;
  incomplete?: boolean;
}

type Filter = Route["parameters"];

const refreshInterval = 2000;

const useLeases = (filter: Filter) =>
  useLoad((signal) => request<{ leases: Lease[]; more: boolean }>("GET", `/v1/leases?${query(filter)}`, { signal }), [filter], refreshInterval);

const useLocks = (filter: Filter) =>
  useLoad((signal) => request<{ locks: Lock[]; more: boolean }>("GET", `/v1/locks?${query(filter)}`, { signal }), [filter], refreshInterval);

export function LocksPage({ route }: { route: Route }) {
  const showsLeases = route.path[1] === "leases";
  const { id, name } = route.parameters;
  return (
    <>
      <h1 class="hidden">Locks and leases</h1>
      <nav class="tabs" aria-label="Locks and leases">
        <a href="#/locks" aria-current={showsLeases ? undefined : "page"}>
          Locks and elections
        </a>
        <a href="#/locks/leases" aria-current={showsLeases ? "page" : undefined}>
          Leases
        </a>
      </nav>
      {!showsLeases ? <Locks name={name} /> : id ? <LeaseDetails id={id} /> : <Leases />}
    </>
  );
}

const PrefixFilter = ({ onChange }: { onChange: (prefix: Bytes) => void }) => (
  <input
    class="filter"
    type="search"
    aria-label="Filter by key prefix"
    placeholder="Filter by key prefix"
    spellcheck={false}
    onInput={(e) => onChange(encode(e.currentTarget.value))}
  />
);

const textOf = ({ bytes, truncated }: Excerpt) => display(atob(bytes)) + (truncated ? "…" : "");

const KeyLink = ({ name }: { name: Excerpt }) => (
  <a href={`#/keys/v3?${query({ [name.truncated ? "prefix" : "key"]: atob(name.bytes) })}`}>
    <code>{textOf(name)}</code>
  </a>
);

export const LeaseLink = ({ id }: { id: string }) => (
  <a href={`#/locks/leases?id=${id}`}>
    <code>{id}</code>
  </a>
);

/** Clients renew a lease after a third of its TTL, so the holder of a lock that is idle for half of it has probably failed. */
const isOverdue = (lease: LeaseStatus) => lease.idle_ms > lease.remaining_ms;

const renewalOf = (lease: LeaseStatus) => `${formatDuration(lease.idle_ms)} ago`;

const Expiry = ({ lease }: { lease: LeaseStatus }) => (
  <>
    {formatDuration(lease.remaining_ms)} <span class="muted">of {formatDuration(lease.ttl * 1000)}</span>
  </>
);

/** Shows all locks, or the one with the given name. */
function Locks({ name }: { name?: Bytes }) {
  const [prefix, setPrefix] = useState("");
  const { data, error } = useLocks(name ? { name } : { prefix });
  return (
    <>
      {!name && (
        <div class="toolbar">
          <p class="muted">Locks with waiters come first. Revoking the holder's lease passes a lock to the first waiter.</p>
          <PrefixFilter onChange={setPrefix} />
        </div>
      )}
      <Failure error={error} />
      {data?.locks.map((lock) => (
        <LockCard key={lock.kind + lock.name} lock={lock} />
      ))}
      {data?.more && <Notice tone="neutral">More locks are held. Filter by a prefix to see them.</Notice>}
      {data?.locks.length === 0 && (
        <div class="card">
          <Empty title={name ? "This lock is not held" : "No locks found"}>
            <p>
              This page shows the locks and elections of <code>holdfast lock</code> and of etcd's clients, and leased keys with names such as{" "}
              <code>leader</code>, if you can read them. For other leased keys, see the <a href="#/locks/leases">leases</a>.
            </p>
          </Empty>
        </div>
      )}
    </>
  );
}

function LockCard({ lock }: { lock: Lock }) {
  const name = atob(lock.name);
  const omitted = lock.waiter_count - lock.waiters.length;
  const rows = [lock.holder, ...lock.waiters].map(({ key, value, client, requested, lease }, position) => ({
    key: key.bytes,
    cells: [
      position === 0 ? <Badge tone="accent">Holder</Badge> : <Badge>Waiter {position}</Badge>,
      <>
        <AuthorName author={client} />
        <small>{textOf(value)}</small>
      </>,
      <Elapsed since={position === 0 ? lock.acquired : requested} earliest={requested} />,
      lease ? <LeaseLink id={lease.id} /> : "None",
      lease && (isOverdue(lease) ? <Badge tone="warning">{renewalOf(lease)}</Badge> : renewalOf(lease)),
      lease ? <Expiry lease={lease} /> : "Never",
      lease && <RevokeButton id={lease.id} />,
    ],
  }));
  const summary =
    lock.waiter_count > 0 ? (
      <Badge tone="warning">{plural(lock.waiter_count, "waiter")}</Badge>
    ) : (
      <Badge>{lock.kind === "key" ? "Waiters not recorded" : "No waiters"}</Badge>
    );
  return (
    <div class="lock">
      <Card title={display(name)} actions={summary}>
        {lock.incomplete && <Notice tone="warning">This lock has too many keys to examine, so the actual holder may be missing.</Notice>}
        {!lock.holder.lease && (
          <Notice tone="warning">
            <KeyLink name={lock.holder.key} /> has no lease, so it blocks the lock until it is deleted.
          </Notice>
        )}
        <Table columns={["State", "Client", "Duration", "Lease", "Last renewal", "Expires in", ""]} rows={rows} />
        {omitted > 0 && <a href={`#/locks?${query({ name })}`}>{plural(omitted, "more waiter")}</a>}
      </Card>
    </div>
  );
}

/** Shows the time since an event. After a compaction, only its earliest possible time may be known. */
function Elapsed({ since, earliest }: { since?: string; earliest?: string }) {
  const overview = useOverview();
  const start = since ?? earliest;
  if (!start) return <span class="muted">Unknown</span>;
  // A leader's clock recorded the start, so the difference from this member's clock is a duration only if the clocks agree.
  if (clockSkewOf(overview).length > 0)
    return (
      <>
        Since {formatTime(start)} {!since && "or later"}
      </>
    );
  return (
    <time dateTime={start} title={`Since ${formatTime(start)}`}>
      {!since && "Up to "}
      {formatDuration(Date.parse(overview.time) - Date.parse(start))} {since && <small>since {formatZonedClock(Date.parse(since))}</small>}
    </time>
  );
}

function Keys({ lease, limit }: { lease: Lease; limit?: number }) {
  const shown = lease.keys.slice(0, limit);
  if (lease.key_count === 0) return <span class="muted">No keys</span>;
  return (
    <ul class="leased">
      {shown.map((key) => (
        <li>
          <KeyLink name={key} />
        </li>
      ))}
      {lease.key_count > shown.length && <li class="muted">and {formatCount(lease.key_count - shown.length)} more</li>}
    </ul>
  );
}

function Leases() {
  const [prefix, setPrefix] = useState("");
  const [cursors, setCursors] = useState<string[]>([]); // the last ID of each earlier page
  const { data, error } = useLeases({ prefix, after: cursors.at(-1) });
  const rows = (data?.leases ?? []).map((lease) => ({
    key: lease.id,
    cells: [
      <LeaseLink id={lease.id} />,
      <AuthorName author={lease.owner} />,
      renewalOf(lease),
      <Expiry lease={lease} />,
      <Keys lease={lease} />,
      <RevokeButton id={lease.id} />,
    ],
  }));
  return (
    <Card title="Leases" actions={<PrefixFilter onChange={(prefix) => (setPrefix(prefix), setCursors([]))} />}>
      <Failure error={error} />
      {rows.length > 0 && <Table columns={["ID", "Owner", "Last renewal", "Expires in", "Keys", ""]} rows={rows} />}
      {data?.leases.length === 0 && (
        <Empty title="No leases found">
          <p>A lease deletes its v3 keys unless a client renews it in time. This page shows your own leases, and the leases of the keys that you can read.</p>
        </Empty>
      )}
      {(cursors.length > 0 || data?.more) && (
        <div class="actions">
          {cursors.length > 0 && <button onClick={() => setCursors(cursors.slice(0, -1))}>Previous page</button>}
          {data?.more && <button onClick={() => setCursors([...cursors, rows.at(-1)!.key])}>Next page</button>}
        </div>
      )}
    </Card>
  );
}

function LeaseDetails({ id }: { id: string }) {
  const { data, error } = useLeases({ id });
  const lease = data?.leases[0];
  const facts = lease && {
    Owner: <AuthorName author={lease.owner} />,
    Granted: lease.granted ? <Time at={lease.granted} /> : "Unknown",
    "Last renewal": renewalOf(lease),
    "Expires in": <Expiry lease={lease} />,
    Keys: formatCount(lease.key_count),
  };
  return (
    <Card title={`Lease ${display(id)}`} actions={lease && <RevokeButton id={lease.id} />}>
      <Failure error={error} />
      {data && !lease && (
        <Empty title="Lease not found">
          <p>It has expired or was revoked, or you cannot read its keys.</p>
        </Empty>
      )}
      {facts && (
        <dl class="facts">
          {Object.entries(facts).map(([term, value]) => (
            <div>
              <dt>{term}</dt>
              <dd>{value}</dd>
            </div>
          ))}
        </dl>
      )}
      {lease && <Keys lease={lease} />}
    </Card>
  );
}

/** Its key closes the dialog if a lock passes to another lease, which the user did not choose to revoke. */
const RevokeButton = ({ id }: { id: string }) => (
  <DialogButton key={id} class="caution" label={`Revoke lease ${id}`} dialog={(props) => <Revoke {...props} id={id} />}>
    Revoke
  </DialogButton>
);

/** Converts a lease ID to the form of the v3 API. */
const toDecimal = (id: string) => id.replace(/[\da-f]+/, (digits) => BigInt(`0x${digits}`).toString());

function Revoke({ id, onClose }: DialogProps & { id: string }) {
  const { holdfast } = useCommands();
  const { data, error } = useLeases({ id });
  const lease = data?.leases[0];
  const revoke = () => callV3("/lease/revoke", { ID: toDecimal(id) });
  return (
    <Dialog title={`Revoke lease ${id}?`} action="Revoke lease" destructive command={holdfast("lease", "revoke", id)} onSubmit={revoke} onClose={onClose}>
      <Failure error={error} />
      {lease && (
        <>
          <p>
            The lease belongs to <AuthorName author={lease.owner} />, and was last renewed {renewalOf(lease)}. Revoking it deletes{" "}
            {plural(lease.key_count, "key")}.
          </p>
          {lease.key_count > 0 && <Keys lease={lease} limit={10} />}
        </>
      )}
      <Notice tone="warning">This does not stop the client. If it is still running, it may act as if it held its locks until it detects the loss.</Notice>
    </Dialog>
  );
}
