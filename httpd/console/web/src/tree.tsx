// The key tree. It loads and renders one page of each open directory, so its speed does not depend on the number of keys.
import type { TargetedKeyboardEvent } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { APIError } from "./api";
import { type Bytes, display } from "./bytes";
import { Icon } from "./controls";
import { formatDuration, formatSize, sentence } from "./format";
import { useLoad, useTicker } from "./hooks";
import { directoryOf, type Entry, linkTo, list, type Space, type Target } from "./spaces";

interface Shared {
  space: Space;
  selected?: Target;
}

/** Shows the keys of several targets. A user whose permissions are restricted starts with one target per permission. */
export function Tree({ targets, ...shared }: Shared & { targets: Target[] }) {
  // The tree is a single tab stop, which passes the focus on to a row.
  const enter = (e: FocusEvent) => {
    const tree = e.currentTarget as HTMLElement;
    const row = tree.querySelector<HTMLElement>("[aria-selected=true]") ?? tree.querySelector<HTMLElement>("[role=treeitem]");
    if (e.target === tree && tree.matches(":focus-visible")) row?.focus();
  };
  const [only] = targets;
  return (
    <div class="tree" role="tree" aria-label="Keys" tabIndex={0} onFocus={enter} onKeyDown={navigate}>
      {targets.length === 1 && only.prefix ? (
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

function Listing({ prefix, level, ...shared }: Shared & { prefix: Bytes; level: number }) {
  // The last key of each earlier page.
  const [cursors, setCursors] = useState<Bytes[]>([]);
  const after = cursors.at(-1);
  const { data, error } = useLoad((signal) => list(shared.space, prefix, after, signal), [shared.space.name, prefix, after], 2000);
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
  const turn = (label: string, to: Bytes[]) => (
    <button class="row pager" {...rowAttributes(level)} onClick={() => ((turned.current = true), setCursors(to))}>
      {label}
    </button>
  );
  if (denied) return note("You do not have permission to list these keys.");
  if (!data) return error ? note(sentence(error.message)) : null;
  const parent = directoryOf(prefix);
  return (
    <div role="none" ref={element}>
      {after !== undefined && turn(`Previous page (${cursors.length})`, cursors.slice(0, -1))}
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
      {data.entries.length === 0 && note(level > 1 ? "Empty directory" : prefix === shared.space.root ? "No keys" : "No keys have this prefix.")}
      {data.more && turn(`Next page (${cursors.length + 2})`, [...cursors, data.entries.at(-1)!.key])}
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
  return (
    <>
      <a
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
          {display(name || entry.key)}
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
