// The Keys page: the tree on the left, and the selected key or prefix on the right.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { AuthorName } from "./author";
import { type Bytes, decode, display, encode, isPlainText } from "./bytes";
import { apiFlags } from "./commands";
import { Choice, Command, CopyButton, Dialog, DialogButton, type DialogProps, Empty, Failure, Icon, Table, Time, useCommands } from "./controls";
import { Editor } from "./editor";
import { EventStream } from "./events";
import { formatCount, formatSize, plural } from "./format";
import { History } from "./history";
import { type Route, useDebounced, useLoad, useRoute } from "./hooks";
import { LeaseLink } from "./leases";
import { useOverview } from "./overview";
import { directoryOf, type Entry, get, linkTo, listWithTotals, mayWrite, readable, type Space, spaces, type Target, type Totals } from "./spaces";
import { Countdown, Tree, usePages } from "./tree";
import { Value } from "./value";

export function KeysPage({ route }: { route: Route }) {
  const { caller, store } = useOverview();
  const [v2, v3] = [spaces.v2, spaces.v3].map((space) => (readable(caller, space).length > 0 ? store![`${space.name}_keys`] : -1));
  // The default does not change merely because one key space outgrows the other.
  const preferred = useMemo(() => (v2 > v3 ? spaces.v2 : spaces.v3), [v2 > 0, v3 > 0]);
  const [search, setSearch] = useState("");
  const space = route.path[1] === "v3" ? spaces.v3 : route.path[1] === "v2" ? spaces.v2 : preferred;
  // A v2 location must stay below /v2/keys.
  const clean = (key: Bytes) => (space === spaces.v2 ? `/${key}`.replace(/\/(\.{0,2}\/)+/g, "/").replace(/\/\.\.?$/, "/") : key);
  const { key, prefix } = route.parameters;
  const selected = key ? { key: clean(key), prefix: false } : prefix === undefined ? undefined : { key: clean(prefix), prefix: true };
  return <Browser key={space.name} space={space} selected={selected} search={search} setSearch={setSearch} />;
}

function Browser({ space, selected, search, setSearch }: { space: Space; selected?: Target; search: string; setSearch: (text: string) => void }) {
  const { caller } = useOverview();
  const contains = encode(useDebounced(search));
  const prefix = space === spaces.v2 ? encode(search).replace(/^\/?/, "/") : encode(search);
  const targets = readable(caller, space);
  const open = (e: Event) => {
    e.preventDefault();
    location.hash = linkTo(space, { key: prefix, prefix: !search || prefix.endsWith("/") });
  };
  return (
    <div class={`browser ${selected ? "has-selection" : ""}`}>
      <h1 class="hidden">Keys</h1>
      <section class="card sidebar" aria-label="Key tree">
        <div class="toolbar">
          <nav class="choice" aria-label="Key space">
            {Object.values(spaces).map(({ name }) => (
              <a href={`#/keys/${name}`} aria-current={name === space.name ? "page" : undefined}>
                {name} keys
              </a>
            ))}
          </nav>
          {mayWrite(caller, space) && <NewKey space={space} prefix={directoryOf(selected?.key ?? space.root)} />}
        </div>
        <form role="search" onSubmit={open}>
          <input
            type="search"
            aria-label="Search keys"
            placeholder="Search for any part of a key"
            autocapitalize="off"
            spellcheck={false}
            value={search}
            onInput={(e) => setSearch(e.currentTarget.value)}
          />
        </form>
        {search && (
          <a class="watch" href={`${linkTo(space, { key: prefix, prefix: true })}&view=Watch`}>
            Watch this prefix
          </a>
        )}
        {targets.length > 0 && <Tree space={space} targets={targets} contains={contains} selected={selected} />}
      </section>
      <section class="card details" aria-label="Details">
        {!selected ? (
          <Welcome space={space} />
        ) : selected.prefix ? (
          <PrefixDetails key={selected.key} space={space} target={selected} />
        ) : (
          <KeyDetails key={selected.key} space={space} target={selected} />
        )}
      </section>
    </div>
  );
}

const NewKey = ({ space, prefix }: { space: Space; prefix: Bytes }) => (
  <DialogButton class="primary" dialog={(props) => <Editor {...props} space={space} name={decode(prefix) ?? space.root} entry={null} />}>
    <Icon name="plus" /> New key
  </DialogButton>
);

function Welcome({ space }: { space: Space }) {
  const { caller, store } = useOverview();
  const { holdfast } = useCommands();
  const other = space === spaces.v2 ? "v3" : "v2";
  const [first] = readable(caller, space);
  const elsewhere = store![`${other}_keys`] > 0 && (
    <p>
      v2 and v3 are separate key spaces. <a href={`#/keys/${other}`}>Browse the {other} keys</a>.
    </p>
  );
  if (!first) {
    return (
      <Empty title={`You cannot list any ${space.name} keys`}>
        <p>Ask an administrator to grant a permission to one of your roles:</p>
        <Command text={["holdfast", ...apiFlags(space.name), `role grant ROLE --path '${space.root}app/*' --read`].join(" ")} />
        {elsewhere}
      </Empty>
    );
  }
  return store![`${space.name}_keys`] === 0 ? (
    <Empty title={`There are no ${space.name} keys yet`}>
      <p>Choose New key, or run this command. The key appears here as soon as it is written.</p>
      <Command text={holdfast(...apiFlags(space.name), "put", `${space.root}message`, "hello")} />
      {elsewhere}
    </Empty>
  ) : (
    <Empty title="Select a key or a directory">
      <p>
        You can also <a href={`${linkTo(space, first)}&view=Watch`}>watch changes as they happen</a>
        {space === spaces.v3 && (
          <>
            , or <a href="#/history">find changed and deleted keys</a>
          </>
        )}
        .
      </p>
      {elsewhere}
    </Empty>
  );
}

interface DetailsProps {
  space: Space;
  target: Target;
}

/** The name of the selection, in which each directory is a link. */
function Heading({ space, target, children }: DetailsProps & { children?: ComponentChildren }) {
  const segments = target.key.match(/[^/]*\/|[^/]+/g) ?? ([] as string[]);
  if (segments.length > 20) segments.unshift(segments.splice(0, segments.length - 19).join(""));
  return (
    <header>
      <a class="back" href={`#/keys/${space.name}`}>
        ‹ All {space.name} keys
      </a>
      <h2 class="path">
        {segments.length === 0 && "All keys"}
        {segments.map((segment, i) =>
          i < segments.length - 1 ? (
            <a href={linkTo(space, { key: segments.slice(0, i + 1).join(""), prefix: true })}>{display(segment)}</a>
          ) : (
            <bdi>{display(segment)}</bdi>
          ),
        )}
      </h2>
      <div class="actions">{children}</div>
    </header>
  );
}

function CopyCommands({ space, target }: DetailsProps) {
  const commands = useCommands();
  return (
    <div class="actions">
      {isPlainText(target.key) && <CopyButton label="Copy name" text={() => decode(target.key)!} />}
      <CopyButton label="Copy as curl" text={() => space.curl(commands, target)} />
      <CopyButton label="Copy as etcdctl" text={() => space.etcdctl(commands, "get", target)} />
    </div>
  );
}

function PrefixDetails({ space, target }: DetailsProps) {
  const { caller } = useOverview();
  const [tab, setTab] = useTab("Keys");
  const isDirectory = target.key !== space.root && target.key.endsWith("/");
  // A v2 directory is stored, and can have a TTL. A v3 directory is only a prefix.
  const load = async (signal: AbortSignal): Promise<Entry | null> =>
    space === spaces.v2 ? get(space, target.key.slice(0, -1), { signal }) : { key: target.key, dir: true, size: 0, value: "", created: "0", modified: "0" };
  const { data: directory } = useLoad(async (signal) => (isDirectory ? load(signal) : null), [], 2000);
  return (
    <>
      <Heading space={space} target={target}>
        {directory?.expires !== undefined && <Countdown expires={directory.expires} />}
        {directory?.dir && mayWrite(caller, space, target.key) && <DeleteButton space={space} entry={directory} />}
      </Heading>
      <div class="toolbar">
        <Choice label="View" options={tabsOf(space, "Keys")} value={tab} onChange={setTab} />
        <CopyCommands space={space} target={target} />
      </div>
      {tab === "Watch" ? (
        <EventStream space={space} target={target} />
      ) : tab === "History" && space === spaces.v3 ? (
        <History target={target} />
      ) : (
        <Contents space={space} target={target} />
      )}
    </>
  );
}

const tabsOf = (space: Space, first: string) => (space === spaces.v3 ? [first, "History", "Watch"] : [first, "Watch"]);

const describeTotals = ({ keys, bytes, partial }: Totals) => `${partial ? "at least " : ""}${plural(keys, "key")} with ${formatSize(bytes)} of values`;

/** Counting visits the keys, so it is repeated less often than other requests. The unit is milliseconds. */
const totalsInterval = 10_000;

function Contents({ space, target }: DetailsProps) {
  const { data, error, previous, next } = usePages((after, signal) => listWithTotals(space, target.key, after, signal), totalsInterval);
  const rows = data?.entries.map(({ key, dir, truncated, size, totals, modified, time, expires }) => {
    const bound = totals?.partial ? "≥ " : "";
    const name = display(key.slice(directoryOf(target.key).length) || key);
    const cells = [
      truncated ? `${name.slice(0, 40)}…` : <a href={linkTo(space, { key, prefix: dir })}>{name}</a>,
      totals ? bound + formatSize(totals.bytes) : dir || truncated ? "–" : formatSize(size),
      totals ? bound + formatCount(totals.keys) : "–",
      dir || truncated ? "–" : time ? <Time at={time} /> : `At ${space.revision} ${modified}`,
      expires === undefined ? "–" : <Countdown expires={expires} />,
    ];
    return { key, cells };
  });
  return (
    <div class="contents">
      <Failure error={error} />
      {!!data?.totals?.keys && <p class="muted">Contains {describeTotals(data.totals)}.</p>}
      {rows &&
        (rows.length > 0 ? (
          <Table columns={["Name", "Size", "Keys", "Modified", "Expires"]} rows={rows} />
        ) : (
          <Empty title="There are no keys here">
            <HistoryHint space={space} />
          </Empty>
        ))}
      <div class="actions">
        {previous && <button onClick={previous}>Earlier keys</button>}
        {next && <button onClick={next}>More keys</button>}
      </div>
    </div>
  );
}

const HistoryHint = ({ space }: { space: Space }) => (space === spaces.v3 ? <p>The History tab shows recent deletions, and can revert them.</p> : null);

/** Holds the selected tab of the details. A link can choose it with the parameter "view". */
function useTab(initial: string) {
  const { view } = useRoute().parameters;
  const [tab, setTab] = useState(view ?? initial);
  useLayoutEffect(() => void (view && setTab(view)), [view]);
  return [tab, setTab] as const;
}

function KeyDetails({ space, target }: DetailsProps) {
  const { caller } = useOverview();
  const [reveal, setReveal] = useState(false);
  const { data: entry, error } = useLoad((signal) => get(space, target.key, { signal, reveal }), [space.name, target.key, reveal], 1000);
  const [tab, setTab] = useTab("Value");
  const writable = mayWrite(caller, space, target.key);
  if (entry?.dir) return <PrefixDetails space={space} target={{ key: entry.key, prefix: true }} />;
  return (
    <>
      <Heading space={space} target={target}>
        {entry !== undefined && !entry?.text?.hidden && writable && (
          <DialogButton dialog={(props) => <Editor {...props} space={space} fixedKey={target.key} entry={entry} />}>{entry ? "Edit" : "Create"}</DialogButton>
        )}
        {entry && writable && <DeleteButton space={space} entry={entry} />}
        {entry && !writable && <span class="badge neutral">Read-only</span>}
      </Heading>
      <Failure error={error} />
      {entry && <Facts space={space} entry={entry} />}
      {entry !== undefined && (
        <div class="toolbar">
          <Choice label="View" options={tabsOf(space, "Value")} value={tab} onChange={setTab} />
          <CopyCommands space={space} target={target} />
        </div>
      )}
      {tab === "Watch" ? (
        <EventStream space={space} target={target} />
      ) : tab === "History" && space === spaces.v3 ? (
        <History target={target} />
      ) : entry === null ? (
        <Empty title="This key does not exist">
          <p>
            It may have been deleted, or may have expired. <a href={linkTo(space, { ...target, prefix: true })}>List the keys that start with this name</a>.
          </p>
          <HistoryHint space={space} />
        </Empty>
      ) : (
        entry && <Value entry={entry} onReveal={() => setReveal(true)} />
      )}
    </>
  );
}

function Facts({ space, entry }: { space: Space; entry: Entry }) {
  const facts = {
    Size: formatSize(entry.size),
    Modified: entry.time && <Time at={entry.time} />,
    "Modified by": entry.author && <AuthorName author={entry.author} />,
    [`Modified ${space.revision}`]: entry.modified,
    [`Created ${space.revision}`]: entry.created,
    Version: entry.version,
    Expires: entry.expires === undefined ? "Never" : <Countdown expires={entry.expires} />,
    Lease: entry.lease && <LeaseLink id={BigInt(entry.lease).toString(16)} />,
  };
  return (
    <dl class="facts">
      {Object.entries(facts).map(
        ([name, value]) =>
          value && (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{value}</dd>
            </div>
          ),
      )}
    </dl>
  );
}

const DeleteButton = ({ space, entry }: { space: Space; entry: Entry }) => (
  <DialogButton class="caution" dialog={(props) => <DeleteDialog {...props} space={space} entry={entry} />}>
    Delete
  </DialogButton>
);

function DeleteDialog({ space, entry: latest, onClose }: DialogProps & { space: Space; entry: Entry }) {
  const [entry] = useState(latest); // the version that the user saw
  const flags = !entry.dir ? ["--with-index", entry.modified] : space === spaces.v3 ? ["--prefix"] : ["--recursive"];
  const { data: totals } = useLoad(async (signal) => (entry.dir ? (await listWithTotals(space, entry.key, undefined, signal)).totals : undefined), []);
  const remove = async () => {
    if (!(await space.remove(entry))) throw new Error("It was changed or deleted in the meantime, so nothing was deleted.");
    location.hash = `#/keys/${space.name}`;
  };
  return (
    <Dialog
      title={entry.dir ? "Delete this directory?" : "Delete this key?"}
      action="Delete"
      destructive
      confirmation={entry.dir ? "delete" : undefined}
      command={useCommands().holdfastBytes(...apiFlags(space.name), "del", ...flags, ...(entry.key.startsWith("-") ? ["--"] : []), entry.key)}
      onSubmit={remove}
      onClose={onClose}
    >
      <p>
        This {space === spaces.v2 && "permanently "}deletes {entry.dir && "every key that starts with "}
        <code>{display(entry.key)}</code>
        {totals && (
          <>
            : <strong>{describeTotals(totals)}</strong>
          </>
        )}
        .
      </p>
    </Dialog>
  );
}
