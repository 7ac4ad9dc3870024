// The changes to a v3 key, a prefix or the whole store, newest first.
import type { ComponentChildren } from "preact";
import { useEffect, useId, useState } from "preact/hooks";
import { request } from "./api";
import { type Author, AuthorName, labelOf } from "./author";
import { type Bytes, decode, encode, query } from "./bytes";
import { type ChangeList, Changes, countOf, Counts, KeyName, selectionOf } from "./changes";
import { Empty, Failure, Field, Icon, Select, Time, useFields } from "./controls";
import { formatClock, plural, timeZone } from "./format";
import { reloadAll, useDebounced, useLoad } from "./hooks";
import { useOverview } from "./overview";
import { RevertDialog, type Selection } from "./revert";
import { linkTo, list, mayWrite, readable, spaces, type Target } from "./spaces";

interface Revision extends ChangeList {
  revision: string;
  time?: string;
  author: Author;
  /** The common prefix of the changed keys, in base64. */
  prefix: string;
}

interface Page {
  revisions: Revision[];
  more: boolean;
  compacted: string;
}

const loadHistory = (parameters: Record<string, Bytes | undefined>, signal: AbortSignal) =>
  request<Page>("GET", `/v1/history?${query(parameters)}`, { signal });

/** A key's page includes the differences. A prefix's page is long, so that it reaches past frequent updates. */
const pageOptions = (target: Target) => (target.prefix ? { limit: "1000", keys_only: "true" } : { limit: "20" });

const maxRows = 100;

const maxSuggestedAuthors = 200;

/** A key with more updates on one page of a prefix gets a single row, so that heartbeats do not bury other changes. */
const maxUpdates = 8;

const periods: [string, string][] = [
  ["", "Any time"],
  ["5m", "Last 5 minutes"],
  ["15m", "Last 15 minutes"],
  ["1h", "Last hour"],
  ["24h", "Last 24 hours"],
];

const actions: [string, string][] = [
  ["", "All changes"],
  ["delete", "Deletions"],
  ["update", "Updates"],
  ["create", "Creations"],
];

export function HistoryPage() {
  const allowed = readable(useOverview().caller, spaces.v3).filter((target) => target.prefix);
  const [text, setText] = useState(decode(allowed.at(0)?.key ?? "") ?? "");
  const prefix = encode(useDebounced(text));
  const { data } = useLoad((signal) => list(spaces.v3, prefix, undefined, signal), [prefix]);
  const id = useId();
  return (
    <section class="card">
      <div>
        <h1>History</h1>
        <p class="muted">
          Recent changes to v3 keys, including deleted keys. Expand a change to see the difference, or revert it. To revert many changes together, enter a key
          prefix or a pattern. Choose Refresh to load new changes. Times are in {timeZone}.
        </p>
      </div>
      <History target={{ key: prefix, prefix: true }}>
        <Field label="Key prefix" placeholder="All keys" list={id} value={text} onValue={setText} />
        <datalist id={id}>
          {(data?.entries ?? allowed).map(({ key }) => (
            <option value={decode(key)} />
          ))}
        </datalist>
      </History>
    </section>
  );
}

/** The history of a target, with filters. The children are additional filters. */
export function History({ target, children }: { target: Target; children?: ComponentChildren }) {
  const { caller } = useOverview();
  const [fields, bind] = useFields({ match: "", since: "", action: "", author: "" });
  const [revert, setRevert] = useState<Selection>();
  const [authors, setAuthors] = useState<string[]>([]);
  const id = useId();
  const filter: Selection = {
    ...selectionOf(target),
    match: encode(useDebounced(fields.match)) || undefined,
    since: fields.since || undefined,
    action: fields.action || undefined,
    author: encode(useDebounced(fields.author)) || undefined,
  };
  // Earlier authors are kept, because a partly typed name matches no change.
  const addAuthors = ({ revisions }: Page) => {
    const seen = revisions.flatMap(({ author }) => [labelOf(author), author.address ?? []].flat());
    setAuthors((old) => [...new Set([...seen, ...old])].slice(0, maxSuggestedAuthors).sort());
  };
  return (
    <div class="history">
      <div class="filters">
        {children}
        {target.prefix && <Field label="Key pattern" placeholder="/registry/**/shop/*" {...bind("match")} />}
        <Select label="Action" options={actions} {...bind("action")} />
        <Select label="Period" options={periods} {...bind("since")} />
        <Field label="Author" placeholder={caller.root ? "Name or address" : "Name"} list={id} {...bind("author")} />
        <datalist id={id}>
          {authors.map((author) => (
            <option value={author} />
          ))}
        </datalist>
        <button onClick={reloadAll}>Refresh</button>
        {(target.key || filter.match) && mayWrite(caller, spaces.v3, target.key || undefined) && (
          <button onClick={() => setRevert(filter)}>Revert these changes</button>
        )}
      </div>
      <Revisions key={query(filter)} target={target} filter={filter} onLoad={addAuthors} onRevert={setRevert} />
      {revert && <RevertDialog selection={revert} onClose={() => setRevert(undefined)} />}
    </div>
  );
}

interface ListProps {
  target: Target;
  filter: Selection;
  onRevert: (selection: Selection) => void;
}

/** Returns one row for each revision, except that the newest update of a busy key also stands for the earlier ones. */
function foldUpdates(revisions: Revision[]) {
  const updatedKey = (r: Revision) => (r.counts.update === 1 && countOf(r) === 1 ? `${r.prefix} ${JSON.stringify(r.author)}` : r.revision);
  const groups = Map.groupBy(revisions, updatedKey);
  return revisions.flatMap((revision) => {
    const group = groups.get(updatedKey(revision))!;
    if (group.length <= maxUpdates) return { revision, folded: 0 };
    return group[0] === revision ? { revision, folded: group.length - 1 } : [];
  });
}

/** The list changes only on request, so that a row does not move while the user reads it or reaches for its button. */
function Revisions({ onLoad, ...props }: ListProps & { onLoad: (page: Page) => void }) {
  const { target, filter } = props;
  const [cursors, setCursors] = useState<string[]>([]);
  const before = cursors.at(-1);
  const { data, error } = useLoad((signal) => loadHistory({ ...filter, ...pageOptions(target), before }, signal), [before]);
  useEffect(() => data && onLoad(data), [data]);
  if (!data) return error ? <Failure error={error} /> : <p class="muted">Loading…</p>;
  const rows = target.prefix ? foldUpdates(data.revisions) : data.revisions.map((revision) => ({ revision, folded: 0 }));
  const last = rows.length > maxRows ? rows[maxRows - 1].revision : data.more ? data.revisions.at(-1) : undefined;
  return (
    <>
      <Failure error={error} />
      {rows.length === 0 && (
        <Empty title="No changes match">
          {target.prefix && target.key && <p>A prefix must match the beginning of a key, including any leading slash.</p>}
          {filter.match && <p>A pattern must match the whole key. * matches any text without a slash, and ** matches any number of segments.</p>}
          {filter.author && <p>An author must match a whole name or address.</p>}
        </Empty>
      )}
      {data.compacted !== "0" && (
        <p class="muted">
          Changes after revision {data.compacted} can be reverted until they are compacted too. Of the earlier ones, only the last change of each key is listed.
        </p>
      )}
      <ol class="revisions" aria-label="Revisions">
        {rows.slice(0, maxRows).map((row) => (
          <Row key={row.revision.revision} {...props} {...row} revertible={BigInt(row.revision.revision) > BigInt(data.compacted)} />
        ))}
      </ol>
      <div class="actions">
        {before && <button onClick={() => setCursors(cursors.slice(0, -1))}>Newer changes</button>}
        {last && <button onClick={() => setCursors([...cursors, last.revision])}>Older changes</button>}
      </div>
    </>
  );
}

function Row({ revision, folded, revertible, target, filter, onRevert }: ListProps & { revision: Revision; folded: number; revertible: boolean }) {
  const { caller } = useOverview();
  const [open, setOpen] = useState(!target.prefix);
  const { revision: number, time, author } = revision;
  const changed = { key: atob(revision.prefix), prefix: countOf(revision) > 1 };
  return (
    <li>
      <div class="revision">
        <button class="quiet" aria-label={`Differences in revision ${number}`} title="Show the differences" aria-expanded={open} onClick={() => setOpen(!open)}>
          <Icon name="chevron" />
        </button>
        <div class="when">
          {time ? formatClock(Date.parse(time)) : "Unknown time"}
          <small>{time && <Time at={time} />}</small>
        </div>
        <div class="what">
          <Counts list={revision} />
          {target.prefix && (
            <a href={`${linkTo(spaces.v3, changed)}&view=History`}>
              <KeyName name={changed.key} />
              {changed.prefix && "*"}
            </a>
          )}
          <small>
            Revision {number} by <AuthorName author={author} />
            {folded > 0 && `, and ${plural(folded, "earlier update")}`}
          </small>
        </div>
        {revertible && mayWrite(caller, spaces.v3, changed.key) && (
          <button
            aria-label={`Revert revision ${number}`}
            title="Preview undoing only this revision"
            // The row's own keys select the same changes as the page's, and require fewer permissions.
            onClick={() => onRevert({ ...selectionOf(changed), match: filter.match, action: filter.action, revision: number })}
          >
            {folded > 0 ? "Revert newest" : "Revert"}
          </button>
        )}
      </div>
      {open && <Details revision={revision} filter={filter} complete={!target.prefix} />}
    </li>
  );
}

/** Shows the differences in a revision. It loads them unless the revision is complete. */
function Details({ revision, filter, complete }: { revision: Revision; filter: Selection; complete: boolean }) {
  const [reveal, setReveal] = useState(false);
  const load = async (signal: AbortSignal) => {
    if (complete && !reveal) return revision;
    const before = String(BigInt(revision.revision) + 1n);
    const [found] = (await loadHistory({ ...filter, since: undefined, before, limit: "1", reveal: String(reveal) }, signal)).revisions;
    if (found?.revision !== revision.revision) throw new Error("This revision has been compacted.");
    return found;
  };
  const { data, error } = useLoad(load, [reveal]);
  if (!data) return <Failure error={error} />;
  return <Changes list={data} label={`Changes in revision ${data.revision}`} named={countOf(data) > 1} onReveal={() => setReveal(true)} />;
}
