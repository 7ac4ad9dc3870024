// The dialog that creates or changes a key. It never overwrites a version that the user has not seen.
import { useId, useMemo, useState } from "preact/hooks";
import { type Bytes, decode, display, encode, formatJSON, fromHex, isPlainText, toHex } from "./bytes";
import { Choice, Dialog, type DialogProps, Field, Notice, useFields } from "./controls";
import { parseDuration } from "./format";
import { type Entry, get, linkTo, type Space, spaces } from "./spaces";
import { Countdown } from "./tree";
import { Diff } from "./value";

interface EditorProps extends DialogProps {
  space: Space;
  /** The version to change, or null to create a key. */
  entry: Entry | null;
  /** The key, unless the user enters it. name is then the initial text. */
  fixedKey?: Bytes;
  name?: string;
}

export function Editor({ space, entry, fixedKey, name = "", onClose }: EditorProps) {
  // base is the version that a save replaces. After a conflict, it is the version that the conflict has shown.
  const [base, setBase] = useState(entry);
  const [conflict, setConflict] = useState<{ key: Bytes; mine: Bytes }>();
  const [isNew] = useState(!entry);
  const [original] = useState(() => draftOf(entry?.value ?? ""));
  const [draft, setDraft] = useState(original);
  const [formatError, setFormatError] = useState("");
  const [fields, bind] = useFields({ name });
  // Until the user enters a TTL, a v2 key keeps the time that its stored version has left.
  const [enteredTTL, setEnteredTTL] = useState<string>();
  const remaining = space === spaces.v2 && base?.expires !== undefined && Math.max(Math.ceil((base.expires - performance.now()) / 1000), 1);
  const ttl = enteredTTL ?? String(remaining || "");
  const id = useId();

  const key = fixedKey ?? encode(space === spaces.v2 ? fields.name.replace(/^\/?/, "/") : fields.name);
  const value = () => (draft.format === "Hex" ? fromHex(draft.text) : encode(draft.text));
  const conflicted = conflict?.key === key ? conflict : undefined;

  const save = async () => {
    const mine = value();
    const expected = fixedKey !== undefined || conflicted ? base : null;
    if (await space.write({ key, value: mine, base: expected, ttl: ttl ? String(parseDuration(ttl)) : undefined })) {
      location.hash = linkTo(space, { key, prefix: false });
      return;
    }
    const current = await get(space, key, { reveal: !isNew });
    if (current?.dir) throw new Error("A directory has this name. Choose another name.");
    if (current?.text?.hidden) throw new Error("A Kubernetes Secret has this name. Choose another name.");
    setBase(current);
    setConflict({ key, mine });
    document.getElementById(id)?.focus(); // pressing Enter again must not overwrite the key
    return "keep open";
  };

  const setFormat = (format: Draft["format"]) => {
    try {
      const next = format === "Hex" ? { format, text: toHex(value()) } : draftOf(value());
      setDraft(next);
      setFormatError(next.format === format ? "" : "The value contains bytes that a text field cannot preserve.");
    } catch (error) {
      setFormatError((error as Error).message);
    }
  };

  const ttlHint = `Seconds, or a duration such as 5m. Leave it empty ${base?.lease ? "to keep the current lease" : "for a key that never expires"}.`;
  const json = useMemo(() => (draft.format === "Text" ? formatJSON(draft.text) : undefined), [draft]);
  const wasJSON = useMemo(() => !!formatJSON(original.text), []);
  return (
    <Dialog
      title={fixedKey === undefined ? `New ${space.name} key` : `${isNew ? "Create" : "Edit"} ${display(fixedKey)}`}
      action={conflicted && base ? "Overwrite" : isNew || !base ? "Create" : "Save"}
      destructive={!!conflicted && !!base}
      wide
      dirty={draft.text !== original.text}
      onSubmit={save}
      onClose={onClose}
    >
      {fixedKey === undefined && <Field label="Key" required {...bind("name")} />}
      {conflicted && <Conflict space={space} current={base} mine={conflicted.mine} isNew={isNew} />}
      <div class="field">
        <div class="toolbar">
          <label for={id}>Value</label>
          <div class="actions">
            {json && json !== draft.text && (
              <button type="button" class="quiet" onClick={() => setDraft({ ...draft, text: json })}>
                Format JSON
              </button>
            )}
            <Choice label="Format" options={["Text", "Hex"]} value={draft.format} onChange={setFormat} />
          </div>
        </div>
        <textarea
          id={id}
          rows={conflicted ? 5 : 10}
          spellcheck={false}
          value={draft.text}
          onInput={(e) => setDraft({ ...draft, text: e.currentTarget.value })}
        />
        {wasJSON && !json && draft.format === "Text" && <Notice tone="warning">The value is no longer valid JSON.</Notice>}
        {formatError && <Notice tone="warning">{formatError}</Notice>}
      </div>
      <Field label="Time to live" hint={ttlHint} value={ttl} onValue={setEnteredTTL} onFocus={() => setEnteredTTL(ttl)} />
    </Dialog>
  );
}

interface Draft {
  format: "Text" | "Hex";
  text: string;
}

const draftOf = (value: Bytes): Draft => (isPlainText(value) ? { format: "Text", text: decode(value)! } : { format: "Hex", text: toHex(value) });

function Conflict({ space, current, mine, isNew }: { space: Space; current: Entry | null; mine: Bytes; isNew: boolean }) {
  if (!current) {
    return (
      <Notice tone="warning">
        <strong>This key was deleted while you were editing it.</strong> Nothing was saved. Create it again, or cancel.
      </Notice>
    );
  }
  return (
    <>
      <Notice tone="warning">
        <strong>{isNew ? "This key already exists." : "This key was changed while you were editing it."}</strong> Nothing was saved. Merge the two versions
        below and overwrite the stored one, or cancel.
      </Notice>
      <div class="sides">
        <div>
          <h3>
            Stored version <span class="muted">{`at ${space.revision} ${current.modified}`}</span>{" "}
            {current.expires !== undefined && <Countdown expires={current.expires} />}
          </h3>
          <Diff label="Stored version" before={current.value} after={mine} side="before" />
        </div>
        <div>
          <h3>Your version</h3>
          <Diff label="Your version" before={current.value} after={mine} side="after" />
        </div>
      </div>
    </>
  );
}
