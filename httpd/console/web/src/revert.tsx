// The dialog that undoes selected changes to v3 keys. It applies exactly the preview that it shows.
import { useState } from "preact/hooks";
import { APIError, request } from "./api";
import { type Bytes, encode, query } from "./bytes";
import { countOf, KeyName, overwritesOf, Plan, type Preview } from "./changes";
import { Checkbox, Command, Dialog, type DialogProps, Failure, Field, Notice, useCommands } from "./controls";
import { plural, resolveClock } from "./format";
import { useDebounced, useLoad } from "./hooks";

/** The changes that /v1/history lists and that /v1/revert undoes. No value may be empty. */
export type Selection = Partial<Record<"key" | "prefix" | "match" | "revision" | "action" | "author" | "since", Bytes>>;

interface RevertPreview extends Preview {
  from: string;
  to: string;
}

interface Result {
  reverted: number;
  revision: string;
  skipped: number;
  conflicts: number;
  conflict_keys?: string[];
}

/** A revert may have to wait for others. The unit is milliseconds. */
const revertTimeout = 600_000;

/** Returns the parameters for a revision, a duration or a time. */
const momentOf = (text: string) => (text ? { to: encode(resolveClock(text)) } : {});

/** Returns the arguments of "holdfast revert". */
function argumentsOf({ key, prefix, ...options }: Record<string, Bytes | undefined>) {
  const name = key ?? prefix;
  const flags = Object.entries(options).flatMap(([flag, value]) => (!value ? [] : value.startsWith("-") ? `--${flag}=${value}` : [`--${flag}`, value]));
  return [...flags, ...(prefix ? ["--prefix"] : []), ...(name?.startsWith("-") ? ["--"] : []), ...(name ? [name] : [])];
}

export function RevertDialog({ selection: initial, onClose }: DialogProps & { selection: Selection }) {
  const [selection, setSelection] = useState(initial);
  const { key, prefix, match } = selection;
  return <Revert key={selection.revision} selection={selection} onUndo={(revision) => setSelection({ key, prefix, match, revision })} onClose={onClose} />;
}

function Revert({ selection: { since = "", ...selection }, onUndo, onClose }: DialogProps & { selection: Selection; onUndo: (revision: string) => void }) {
  const { holdfastBytes } = useCommands();
  const [text, setText] = useState(since);
  const [reveal, setReveal] = useState(false);
  const [wantsLeased, setWantsLeased] = useState(false);
  const [result, setResult] = useState<Result & { irreversible?: boolean }>();
  const { revision, action, author } = selection;
  const after = useDebounced(text.trim());
  const path = (parameters: Record<string, Bytes | undefined>) => `/v1/revert?${query({ ...selection, ...parameters })}`;
  const load = async (signal: AbortSignal) => {
    if (!after && !revision && !action && !author) return undefined;
    const get = (leased: boolean) =>
      request<RevertPreview>("GET", path({ ...momentOf(after), reveal: String(reveal), include_leased: String(leased) }), { signal });
    const plain = await get(false);
    // A key with a lease may have to be skipped for another reason too.
    const withLeased = plain.reasons.leased || plain.reasons.program_state ? await get(true) : plain;
    return { plain, withLeased: countOf(withLeased) > countOf(plain) ? withLeased : undefined };
  };
  const { data, error } = useLoad(load, [after, reveal]);
  if (result) {
    return (
      <Dialog title={result.conflicts + result.skipped > 0 ? "Some keys were not reverted" : "Revert complete"} onClose={onClose}>
        <Report result={result} />
        {result.reverted > 0 && !result.irreversible && (
          <div class="toolbar">
            <span class="muted">The revert is revision {result.revision}.</span>
            <button type="button" onClick={() => onUndo(result.revision)}>
              Undo this revert
            </button>
          </div>
        )}
      </Dialog>
    );
  }

  const { plain, withLeased } = (after === text.trim() && !error && data) || {};
  const leased = wantsLeased && !!withLeased;
  const preview = leased ? withLeased : plain;
  const writes = preview ? countOf(preview) : 0;
  const overwrites = preview ? overwritesOf(preview) : 0;
  const apply = async ({ from, to, irreversible }: RevertPreview) => {
    const applied = await request<Result>("POST", path({ from, to, include_leased: String(leased) }), { signal: AbortSignal.timeout(revertTimeout) });
    setResult({ ...applied, irreversible });
    return "keep open";
  };
  return (
    <Dialog
      title={revision ? `Revert revision ${revision}?` : "Revert these changes?"}
      action={writes > 0 ? `Revert ${plural(writes, "key")}` : undefined}
      destructive={overwrites > 0 || leased}
      wide
      confirmation={(overwrites > 1 || leased) && !preview?.obstacle ? "revert" : undefined}
      command={
        preview && holdfastBytes("revert", ...(leased ? ["--include-leased"] : []), ...argumentsOf({ ...selection, to: revision ? undefined : preview.to }))
      }
      onSubmit={preview && writes > 0 && !preview.obstacle ? () => apply(preview) : undefined}
      onClose={onClose}
    >
      <Description selection={selection} />
      {!revision && (
        <Field
          label="Undo the changes after"
          hint={`A revision, a time such as 14:05, or a duration before now such as 10m.${action || author ? " Leave it empty for the whole history." : ""}`}
          value={text}
          onValue={setText}
          onKeyDown={(e) => e.key === "Enter" && e.preventDefault()}
        />
      )}
      {withLeased && (
        <Checkbox checked={leased} onValue={setWantsLeased}>
          Include keys with a lease and the state of running programs, which can move a lock or a leader key
        </Checkbox>
      )}
      {error instanceof APIError && error.status === 410 ? <Compacted message={error.message} /> : <Failure error={error} />}
      {preview && <Plan preview={preview} insist={withLeased && "To write them anyway, select the option above."} onReveal={() => setReveal(true)} />}
    </Dialog>
  );
}

const nouns: Record<string, string> = { create: "creations of", update: "updates of", delete: "deletions of" };

const Description = ({ selection: { key, prefix, match, revision, action, author } }: { selection: Selection }) => (
  <p>
    This undoes the {action ? nouns[action] : "changes to"} {key ? <KeyName name={key} /> : "keys"}
    {prefix && (
      <>
        {" "}
        that start with <KeyName name={prefix} />
      </>
    )}
    {match && (
      <>
        {" "}
        {prefix ? "and" : "that"} match <KeyName name={match} />
      </>
    )}
    {author && (
      <>
        {" "}
        by <KeyName name={author} />
      </>
    )}
    {revision && ` in revision ${revision}`}. A key with any other later change is not overwritten.
  </p>
);

const Report = ({ result: { reverted, skipped, conflicts, conflict_keys } }: { result: Result }) => (
  <>
    <Notice tone={conflicts + skipped > 0 ? "warning" : "good"}>
      Reverted {plural(reverted, "key")}. {skipped > 0 && `Skipped ${plural(skipped, "key")}, as in the preview. `}
      {conflicts > 0 && `Did not overwrite ${plural(conflicts, "key")} that changed after the preview. Check the history, and revert again if necessary.`}
    </Notice>
    {conflict_keys && (
      <ul class="changes" tabIndex={0} aria-label="Conflicts">
        {conflict_keys.map((key) => (
          <li>
            <KeyName name={atob(key)} />
          </li>
        ))}
      </ul>
    )}
  </>
);

/** Explains that the history is compacted. The message ends with the commands that use the backup, each on an indented line. */
function Compacted({ message }: { message: string }) {
  const { holdfast } = useCommands();
  const [reason, ...commands] = message.split(/:?\n  /);
  return (
    <>
      <Failure error={new Error(reason)} />
      {commands.map((command) => (
        <Command text={command.replace(/^holdfast import/, () => holdfast("import"))} />
      ))}
    </>
  );
}
