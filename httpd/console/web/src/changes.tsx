// The lists of changed keys that the history and the previews of repairs share.
import { display } from "./bytes";
import { Badge, Notice, type Tone, Warnings } from "./controls";
import { formatCount, plural, sentence } from "./format";
import type { Target } from "./spaces";

export type Action = "create" | "update" | "delete" | "skip";

export interface ChangeList {
  /** Includes the changes that the list omits. */
  counts: Partial<Record<Action, number>>;
  changes: Change[];
}

/** What a revert or a table restore would do. It mirrors Preview in node/changes. */
export interface Preview extends ChangeList {
  skipped: ChangeList;
  reasons: Partial<Record<Reason, number>>;
  unchanged: number;
  warnings: string[];
  irreversible?: boolean;
  obstacle?: string;
  skips_all?: boolean;
}

const reasons = {
  leased: "has a lease or a TTL",
  queued: "belongs to a lock or an election",
  program_state: "state of a running program",
  lease_ended: "its lease has ended",
  changed_later: "changed later",
};

type Reason = keyof typeof reasons;

interface Change {
  /** In base64. */
  key: string;
  v2?: boolean;
  action: Action;
  reason?: Reason;
  same_value?: boolean;
  diff?: string;
  hidden?: boolean;
  truncated?: boolean;
}

const tones: Record<Action, Tone> = { create: "good", update: "neutral", delete: "bad", skip: "warning" };

export const countOf = ({ counts }: ChangeList) => Object.values(counts).reduce((sum, n) => sum + n, 0);

/** Returns the number of existing keys that a repair replaces or deletes. */
export const overwritesOf = (list: ChangeList) => countOf(list) - (list.counts.create ?? 0);

/** Returns the query parameter that selects a target. An empty prefix restricts nothing, so it is omitted. */
export const selectionOf = ({ key, prefix }: Target) => ({ [prefix ? "prefix" : "key"]: key || undefined });

const maxNameBytes = 300;

export const KeyName = ({ name }: { name: string }) => (
  <code>
    <bdi>{display(name.slice(0, maxNameBytes))}</bdi>
    {name.length > maxNameBytes && "…"}
  </code>
);

/** One badge for each action, such as "delete 500 keys". */
export const Counts = ({ list }: { list: ChangeList }) => (
  <>
    {Object.entries(list.counts).map(([action, n]) => (
      <Badge tone={tones[action as Action]}>{countOf(list) > 1 ? `${action} ${plural(n, "key")}` : action}</Badge>
    ))}
  </>
);

/** Lists changes with their differences. If there are several, the differences are collapsed. */
export function Changes({ list, label, named, onReveal }: { list: ChangeList; label: string; named: boolean; onReveal?: () => void }) {
  const omitted = countOf(list) - list.changes.length;
  const item = (change: Change) => {
    const difference = <Difference change={change} onReveal={onReveal} />;
    if (!named) return difference;
    const name = (
      <>
        <Badge tone={tones[change.action]}>{change.action}</Badge> <KeyName name={atob(change.key)} />
        {change.v2 && <span class="muted"> (v2)</span>}
        {change.reason && <span class="muted"> ({reasons[change.reason]})</span>}
      </>
    );
    if (!change.diff && !change.hidden) return <div class="plain">{name}</div>;
    return (
      <details open={list.changes.length === 1}>
        <summary>{name}</summary>
        {difference}
      </details>
    );
  };
  return (
    <ul class="changes" tabIndex={0} aria-label={label}>
      {list.changes.map((change) => (
        <li key={`${change.v2} ${change.key}`}>{item(change)}</li>
      ))}
      {omitted > 0 && <li class="muted">And {formatCount(omitted)} more.</li>}
    </ul>
  );
}

/** Shows a preview. The warnings come first, so that a long list does not hide them. `insist` is how to write skipped keys. */
export const Plan = ({ preview, insist, onReveal }: { preview: Preview; insist?: string; onReveal?: () => void }) => (
  <>
    {preview.obstacle && (
      <Notice tone="bad">
        {sentence(`this cannot be applied: ${preview.obstacle}`)} {preview.skips_all && insist}
      </Notice>
    )}
    <Warnings warnings={preview.warnings} />
    {countOf(preview) === 0 && !preview.skips_all && (
      <Notice tone="neutral">No key would change. {preview.unchanged > 0 && `Already in the earlier state: ${plural(preview.unchanged, "key")}.`}</Notice>
    )}
    {countOf(preview) > 1 && (
      <div class="chips">
        This will <Counts list={preview} />
      </div>
    )}
    {countOf(preview) > 0 && <Changes list={preview} label="Preview" named onReveal={onReveal} />}
    {countOf(preview.skipped) > 0 && <Changes list={preview.skipped} label="Skipped keys" named />}
  </>
);

function Difference({ change: { diff, hidden, truncated, same_value }, onReveal }: { change: Change; onReveal?: () => void }) {
  if (hidden)
    return (
      <p class="muted">
        This Kubernetes Secret is hidden.{" "}
        <button type="button" onClick={onReveal}>
          Reveal secret
        </button>
      </p>
    );
  if (!diff && !truncated) return <p class="muted">{same_value ? "The value did not change." : "There is no difference to show."}</p>;
  // Consecutive lines of one kind share an element, which keeps a long diff cheap.
  const runs = diff?.match(/(?:^\+.*\n)+|(?:^-.*\n)+|(?:^ .*\n)+|^@.*\n/gm) ?? [];
  return (
    <pre class="value diff">
      {runs.map((run, i) => {
        if (run[0] === "@") return i > 0 && <span class="gap" />;
        const Lines = run[0] === "+" ? "ins" : run[0] === "-" ? "del" : "span";
        return <Lines>{run.replace(/^./gm, (sign) => (sign === "-" ? "− " : `${sign} `))}</Lines>;
      })}
      {truncated && <span class="muted">The value is long, so only its beginning is compared.</span>}
    </pre>
  );
}
