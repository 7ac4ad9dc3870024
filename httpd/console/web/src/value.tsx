// Values as text, JSON or hexadecimal, and the differences between two values.
import { diffLines } from "diff";
import { useMemo, useState } from "preact/hooks";
import { download } from "./api";
import { type Bytes, decode, displayValue, formatJSON, hexDump, toArray } from "./bytes";
import { Choice, CopyButton } from "./controls";
import { formatSize } from "./format";
import type { Entry } from "./spaces";

/** Longer values are truncated for display, which keeps the page responsive. */
const maxShownBytes = 128 * 1024;

/** JSON is formatted, and differences are shown, only up to this number of lines. */
const maxLines = 3000;

const isBinary = (value: Bytes) => decode(value) === undefined || value.includes("\0");

/** Returns the text of a value in each format that applies to it, the most readable first. */
function formatsOf(value: Bytes): Record<string, () => string> {
  const shown = value.slice(0, maxShownBytes);
  const json = shown === value && value.split(/[,{[]/).length < maxLines ? formatJSON(displayValue(value.replace(/\r\n/g, "\n"))) : undefined;
  const Text = () => displayValue(shown);
  const Hex = () => hexDump(shown, innerWidth < 640 ? 8 : 16);
  return json ? { JSON: () => json, Text, Hex } : isBinary(value) ? { Hex, Text } : { Text, Hex };
}

/** Colors the names, strings and literals of formatted JSON. */
const highlight = (json: string) =>
  json
    .split(/("[^"\\]*(?:\\.[^"\\]*)*":?|[-\w.+]+)/)
    .map((token, i) => (i % 2 ? <span class={token.endsWith(":") ? "name" : token[0] === '"' ? "string" : "literal"}>{token}</span> : token));

export function Value({ entry: { key, value } }: { entry: Entry }) {
  const [chosen, setChosen] = useState("");
  const formats = useMemo(() => formatsOf(value), [value]);
  const format = chosen in formats ? chosen : Object.keys(formats)[0];
  const content = useMemo(() => (format === "JSON" ? highlight(formats.JSON()) : formats[format]()), [formats, format]);
  const fileName = key.slice(key.lastIndexOf("/") + 1).replace(/[^\w.-]/g, "_") || "value";
  return (
    <div class="viewer">
      <div class="toolbar">
        <Choice label="Format" options={["Text", "JSON", "Hex"].filter((f) => f in formats)} value={format} onChange={setChosen} />
        <div class="actions">
          {!isBinary(value) && <CopyButton label="Copy value" text={() => decode(value)!} />}
          <button class="quiet" onClick={() => download(fileName, [toArray(value)])}>
            Download
          </button>
        </div>
      </div>
      <pre class={`value ${format.toLowerCase()}`} tabIndex={0} role="region" aria-label="Value">
        {value ? content : <span class="muted">The value is empty.</span>}
      </pre>
      {value.length > maxShownBytes && <p class="muted">Only the first {formatSize(maxShownBytes)} are shown. Download the value to see all of it.</p>}
    </div>
  );
}

/** Returns the line differences between two values, in a format that applies to both. */
function differences(before: Bytes, after: Bytes) {
  const [a, b] = [formatsOf(before), formatsOf(after)];
  const json = a.JSON && b.JSON && (before === after || a.JSON() !== b.JSON()); // formatting must not hide the only change
  const format = json ? "JSON" : isBinary(before) || isBinary(after) ? "Hex" : "Text";
  const [old, current] = [`${a[format]()}\n`, `${b[format]()}\n`];
  // The algorithm is slow for long, unrelated values.
  const replaced = [
    { removed: true, added: false, value: old },
    { removed: false, added: true, value: current },
  ];
  return diffLines(old, current, { timeout: 50, maxEditLength: maxLines }) ?? replaced;
}

/** Shows how a value has changed. With side, it shows only that value, and marks the lines that the other one lacks. */
export function Diff({ before, after, side, label }: { before: Bytes; after: Bytes; side?: "before" | "after"; label: string }) {
  const parts = useMemo(() => differences(before, after), [before, after]);
  return (
    <pre class="value diff" tabIndex={0} role="group" aria-label={label}>
      {parts.map(({ added, removed, value }) => {
        if ((added && side === "before") || (removed && side === "after")) return null;
        const Line = added ? "ins" : removed ? "del" : "span";
        const lines = value.slice(0, -1).split("\n");
        if (Line === "span" && !side && lines.length > 8) lines.splice(3, lines.length - 6, "⋯");
        if (lines.length > maxLines) lines.splice(maxLines, Infinity, "⋯");
        return <Line>{lines.map((line) => (added ? "+ " : removed ? "− " : "  ") + line).join("\n")}</Line>;
      })}
      {Math.max(before.length, after.length) > maxShownBytes && <span>Only the first {formatSize(maxShownBytes)} are compared.</span>}
    </pre>
  );
}
