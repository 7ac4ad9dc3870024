// The dialog that returns a v3 key or prefix to an earlier state. It applies exactly the preview that it shows.
import { useState } from "preact/hooks";
import { request } from "./api";
import { encode, query } from "./bytes";
import { type ChangeList, Changes, countOf, Counts, KeyName, selectionOf } from "./changes";
import { Dialog, type DialogProps, Failure, Field, Notice, useCommands } from "./controls";
import { plural } from "./format";
import { useDebounced, useLoad } from "./hooks";
import type { Target } from "./spaces";

export interface Revert {
  target: Target;
  /** The initial revision, if there is one. */
  to: string;
}

interface Preview extends ChangeList {
  from: string;
  to: string;
  leased: number;
}

interface Result {
  reverted: number;
  skipped: number;
  conflicts: number;
  conflict_keys?: string[];
}

/** A large revert takes many transactions. The unit is milliseconds. */
const revertTimeout = 600_000;

/** Converts a time such as 14:05 to today's timestamp in the browser's time zone. The server parses the other forms. */
function momentOf(text: string) {
  const [, hours, minutes, seconds = "0"] = text.match(/^([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?$/) ?? [];
  return hours ? new Date(new Date().setHours(Number(hours), Number(minutes), Number(seconds), 0)).toISOString() : encode(text);
}

export function RevertDialog({ target, to: initial, onClose }: Revert & DialogProps) {
  const { holdfastBytes } = useCommands();
  const [text, setText] = useState(initial);
  const [reveal, setReveal] = useState(false);
  const [result, setResult] = useState<Result>();
  const to = useDebounced(text);
  const path = (parameters: Record<string, string>) => `/v1/revert?${query({ ...selectionOf(target), ...parameters })}`;
  const { data, error } = useLoad(
    async (signal) => (to ? request<Preview>("GET", path({ to: momentOf(to.trim()), reveal: String(reveal) }), { signal }) : undefined),
    [to, reveal],
  );
  if (result) {
    return (
      <Dialog title={result.conflicts > 0 ? "Some keys were not reverted" : "Revert complete"} onClose={onClose}>
        <Report result={result} />
      </Dialog>
    );
  }

  const preview = to === text && !error ? data : undefined;
  const writes = preview ? countOf(preview) - (preview.counts.skip ?? 0) : 0;
  const overwrites = writes - (preview?.counts.create ?? 0);
  const apply = async ({ from, to }: Preview) => {
    setResult(await request<Result>("POST", path({ from, to }), { signal: AbortSignal.timeout(revertTimeout) }));
    return "keep open";
  };
  const selection = [...(target.prefix ? ["--prefix"] : []), ...(target.key.startsWith("-") ? ["--"] : []), target.key];
  return (
    <Dialog
      title={target.prefix ? "Revert these keys?" : "Revert this key?"}
      action={writes > 0 ? `Revert ${plural(writes, "key")}` : undefined}
      destructive={overwrites > 0}
      wide
      confirmation={overwrites > 1 ? "revert" : undefined}
      command={preview && holdfastBytes("revert", "--to", preview.to, ...selection)}
      onSubmit={writes > 0 ? () => apply(preview!) : undefined}
      onClose={onClose}
    >
      <p>
        This returns {target.prefix && (target.key ? "every key that starts with " : "every v3 key")}
        {target.key && <KeyName name={target.key} />} to {initial && text === initial ? "the state just before the selected change" : "an earlier state"}. The
        preview lists what that involves. A key that changes after this preview is not overwritten.
      </p>
      <Field
        label="Revert to"
        hint="A revision, a time such as 14:05, or a duration before now such as 10m."
        value={text}
        onValue={setText}
        onKeyDown={(e) => e.key === "Enter" && e.preventDefault()}
      />
      <Failure error={error} />
      {preview && <Plan preview={preview} onReveal={() => setReveal(true)} />}
    </Dialog>
  );
}

function Plan({ preview, onReveal }: { preview: Preview; onReveal: () => void }) {
  const { counts, leased, to } = preview;
  if (countOf(preview) === 0) return <Notice tone="neutral">There is nothing to revert. The current state equals revision {to}.</Notice>;
  return (
    <>
      {countOf(preview) > 1 && (
        <div class="chips">
          The revert will <Counts list={preview} />
        </div>
      )}
      <Changes list={preview} label="Preview" named onReveal={onReveal} />
      {!!counts.skip && <Notice tone="warning">Keys whose leases have ended are skipped. Their owners must write them again.</Notice>}
      {leased > 0 && (
        <Notice tone="warning">
          This affects {plural(leased, "key")} with an active lease. Reverting a lock or a leader key can disrupt the clients that use it.
        </Notice>
      )}
    </>
  );
}

const Report = ({ result: { reverted, skipped, conflicts, conflict_keys } }: { result: Result }) => (
  <>
    <Notice tone={conflicts > 0 ? "warning" : "good"}>
      Reverted {plural(reverted, "key")}. {skipped > 0 && `Skipped ${plural(skipped, "key")} whose lease has ended. `}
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
