// The key tree. It loads and renders one page of each open directory, so its speed does not depend on the number of keys.
import type { TargetedKeyboardEvent } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { APIError } from "./api";
import { type Bytes, display } from "./bytes";
import { Icon } from "./controls";
import { formatDuration, formatSize, sentence } from "./format";
import { useLoad, useTicker } from "./hooks";
import { directoryOf, type Entry, linkTo, list, type Page, search, type Space, type Target } from "./spaces";

interface Shared {
  space: Space;
  selected?: Target;
}

/** Shows the keys of several targets. A user whose permissions are restricted starts with one target per permission. With contains, it shows search results. */
export function Tree({ targets, contains, ...shared }: Shared & { targets: Target[]; contains: Bytes }) {
  // The tree is a single tab stop, which passes the focus on to a row.
  const enter = (e: FocusEvent) => {
    const tree = e.currentTarget as HTMLElement;
    const row = tree.querySelector<HTMLElement>("[aria-selected=true]") ?? tree.querySelector<HTMLElement>("[role=treeitem]");
    if (e.target === tree && tree.matches(":focus-visible")) row?.focus();
  };
  const [only] = targets;
  return (
    <div class="tree" role="tree" aria-label="Keys" tabIndex={0} onFocus={enter} onKeyDown={navigate}>
      {contains ? (
        <Matches key={contains} {...shared} targets={targets} contains={contains} />
      ) : targets.length === 1 && only.prefix ? (
        <Listing key={only.key} {...shared} prefix={only.key} level={1} />
      ) : (
        targets.map(({ key, prefix }) => <Row key={key} {...shared} entry={{ key, dir: prefix }} name={key} level={1} />)
      )}
    </div>
  );
}

/** Implements the keyboard interaction of the WAI-ARIA tree pattern. */
function navigate(e: TargetedKeyboardEvent<HTMLElement>) {
  const tree = e.currentTarget;
  if (e.key === "Tab") {
    tree.tabIndex = -1; // otherwise Shift+Tab would stop at the tree itself
    setTimeout(() => (tree.tabIndex = 0));
  }
  const rows = [...tree.querySelectorAll<HTMLElement>("[role=treeitem]")];
  const row = e.target as HTMLElement;
  const i = rows.indexOf(row);
  const toggle = () => row.querySelector<HTMLElement>(".toggle")?.click();
  const parent = rows.slice(0, i).findLast((other) => Number(other.ariaLevel) < Number(row.ariaLevel));
  const action = {
    ArrowDown: () => rows[i + 1]?.focus(),
    ArrowUp: () => rows[i - 1]?.focus(),
    Home: () => rows[0]?.focus(),
    End: () => rows.at(-1)?.focus(),
    ArrowRight: () => (row.ariaExpanded === "false" ? toggle() : row.ariaExpanded && rows[i + 1]?.focus()),
    ArrowLeft: () => (row.ariaExpanded === "true" ? toggle() : parent?.focus()),
  }[e.key];
  if (action && !e.altKey && !e.metaKey) {
    e.preventDefault();
    action();
  }
}

const rowAttributes = (level: number) => ({ role: "treeitem", "aria-level": level, tabIndex: -1, style: { "--level": level } }) as const;

/** Loads one page of keys, like useLoad. previous and next turn the page, and are undefined at either end. */
export function usePages(load: (after: Bytes | undefined, signal: AbortSignal) => Promise<Page>, interval?: number) {
  const [cursors, setCursors] = useState<Bytes[]>([]); // the key that precedes each page after the first
  const after = cursors.at(-1);
  const { data, error } = useLoad((signal) => load(after, signal), [after], interval);
  const skipTo = (key: Bytes) => setCursors([...cursors, key]);
  const previous = after === undefined ? undefined : () => setCursors(cursors.slice(0, -1));
  return { data, error, skipTo, previous, next: data?.next ? () => skipTo(data.next!) : undefined };
}

function Listing({ prefix, level, ...shared }: Shared & { prefix: Bytes; level: number }) {
  const pages = usePages((after, signal) => list(shared.space, prefix, after, signal), 2000);
  const { data, skipTo, next } = pages;
  // If the selected key is on a later page, skip to it once.
  const selected = shared.selected?.key.startsWith(prefix) ? shared.selected.key : "";
  const revealed = useRef("");
  useLayoutEffect(() => {
    if (!data || revealed.current === selected) return;
    const before = prefix + selected.slice(prefix.length).split("/")[0].slice(0, -1);
    const last = data.entries.at(-1)?.key;
    if (selected && last && next && selected > last && !selected.startsWith(last)) skipTo(before > last ? before : last);
    revealed.current = selected;
  }, [data, selected]);
  return <Rows {...shared} pages={pages} parent={directoryOf(prefix)} level={level} empty={level > 1 ? "Empty directory" : "No keys"} />;
}

/** Search results are not polled, because a search can visit every key. */
function Matches({ targets, contains, ...shared }: Shared & { targets: Target[]; contains: Bytes }) {
  const pages = usePages((after, signal) => search(shared.space, targets, contains, after, signal));
  return <Rows {...shared} pages={pages} parent="" level={1} empty={`No ${shared.space.name} key contains this text.`} />;
}

function Rows({ pages, parent, level, empty, ...shared }: Shared & { pages: ReturnType<typeof usePages>; parent: Bytes; level: number; empty: string }) {
  const { data, error, previous, next } = pages;
  const [element, turned] = [useRef<HTMLDivElement>(null), useRef(false)];
  useLayoutEffect(() => {
    if (!data || !turned.current) return;
    element.current?.querySelector<HTMLElement>("[role=treeitem]")?.focus();
    turned.current = false;
  }, [data]);
  const denied = error instanceof APIError && error.denied;
  const note = (text: string) => (
    <div class="row note" {...rowAttributes(level)}>
      {text}
    </div>
  );
  const turn = (label: string, to: () => void) => (
    <button class="row pager" {...rowAttributes(level)} onClick={() => ((turned.current = true), to())}>
      {label}
    </button>
  );
  if (denied) return note("You do not have permission to list these keys.");
  if (!data) return error ? note(sentence(error.message)) : null;
  return (
    <div role="none" ref={element}>
      {previous && turn("Earlier keys", previous)}
      {data.entries.map((entry) =>
        entry.truncated ? (
          note(`${display(entry.key.slice(parent.length, parent.length + 20))}… (too long to open)`)
        ) : (
          <Row
            key={entry.key}
            {...shared}
            entry={entry}
            name={level === 1 && parent !== shared.space.root ? entry.key : entry.key.slice(parent.length)}
            level={level}
          />
        ),
      )}
      {data.entries.length === 0 && note(empty)}
      {next && turn("More keys", next)}
    </div>
  );
}

interface RowProps extends Shared {
  entry: Pick<Entry, "key" | "dir"> & Partial<Entry>;
  name: Bytes;
  level: number;
}

function Row({ entry, name, level, ...shared }: RowProps) {
  const { space, selected } = shared;
  const isSelected = selected?.key === entry.key && selected.prefix === entry.dir;
  const containsSelected = entry.dir && !!selected?.key.startsWith(entry.key);
  const [open, setOpen] = useState(containsSelected);
  useLayoutEffect(() => void (containsSelected && setOpen(true)), [containsSelected, selected?.key]);
  const toggle = (e: Event) => (e.preventDefault(), e.stopPropagation(), setOpen(!open));
  const link = useRef<HTMLAnchorElement>(null);
  useLayoutEffect(() => void (isSelected && link.current!.scrollIntoView({ block: "nearest" })), [isSelected]);
  // A long name is truncated in the middle, because siblings often differ only at the end.
  const characters = [...display(name || entry.key)];
  const tail = characters.length > 24 ? characters.splice(-10).join("") : "";
  return (
    <>
      <a
        ref={link}
        class="row"
        href={linkTo(space, { key: entry.key, prefix: entry.dir })}
        {...rowAttributes(level)}
        aria-selected={isSelected}
        aria-expanded={entry.dir ? open : undefined}
        onClick={entry.dir && isSelected ? toggle : undefined}
      >
        <span class="toggle" onClick={entry.dir ? toggle : undefined}>
          {entry.dir && <Icon name="chevron" />}
        </span>
        <Icon name={entry.dir ? "folder" : "key"} />
        <bdi class="name" title={display(entry.key)}>
          <span>{characters.join("")}</span>
          {tail}
        </bdi>
        {entry.expires !== undefined && <Countdown expires={entry.expires} />}
        {!entry.dir && entry.size !== undefined && <span class="size">{formatSize(entry.size)}</span>}
      </a>
      {entry.dir && open && <Listing {...shared} prefix={entry.key} level={level + 1} />}
    </>
  );
}

/** Counts down to a time on the clock of performance.now. */
export function Countdown({ expires }: { expires: number }) {
  useTicker(1000);
  return (
    <span class="countdown" title="Time to live">
      <Icon name="clock" />
      {formatDuration(expires - performance.now())}
    </span>
  );
}
