// Values in their readable and raw forms, and the differences between a value and the user's draft.
import { diffLines } from "diff";
import { useMemo, useState } from "preact/hooks";
import { download } from "./api";
import { type Bytes, decode, displayValue, formatJSON, hexDump, toArray } from "./bytes";
import { Choice, CopyButton, Empty } from "./controls";
import { formatSize } from "./format";
import type { Entry } from "./spaces";

/** Longer values are truncated for display, which keeps the page responsive. */
const maxShownBytes = 128 * 1024;

/** Values are colored, and differences are shown, only up to this number of lines. */
const maxLines = 3000;

const isBinary = (value: Bytes) => decode(value) === undefined || value.includes("\0");

const asText = (value: Bytes) => displayValue(value.slice(0, maxShownBytes));

const asHex = (value: Bytes) => hexDump(value.slice(0, maxShownBytes), innerWidth < 640 ? 8 : 16);

/** The views of each format, the most readable first. Text and Hex show the stored bytes. */
const views = { text: ["Text", "Hex"], binary: ["Hex", "Text"], json: ["JSON", "Text", "Hex"], kubernetes: ["Object", "Hex"], encrypted: ["Summary", "Hex"] };

/** Colors the names, strings and literals of formatted JSON. */
const highlightJSON = (json: string) =>
  json
    .split(/("[^"\\]*(?:\\.[^"\\]*)*":?|[-\w.+]+)/)
    .map((token, i) => (i % 2 ? <span class={token.endsWith(":") ? "name" : token[0] === '"' ? "string" : "literal"}>{token}</span> : token));

/** Colors the field names of a tree. */
const highlightTree = (tree: string) => tree.split(/^( *(?:- )?[\w./-]+:)(?= |$)/m).map((token, i) => (i % 2 ? <span class="name">{token}</span> : token));

function contentOf(view: string, value: Bytes, body: string) {
  if (view === "Text") return asText(value);
  if (view === "Hex") return asHex(value);
  if (body.split("\n").length > maxLines) return body;
  return view === "JSON" ? highlightJSON(body) : highlightTree(body);
}

export function Value({ entry: { key, value, text }, onReveal }: { entry: Entry; onReveal: () => void }) {
  const { title, body, hidden, truncated } = text!;
  const [chosen, setChosen] = useState("");
  const options = views[text!.format];
  const format = options.includes(chosen) ? chosen : options[0];
  const content = useMemo(() => contentOf(format, value, body), [format, value, body]);
  if (hidden) {
    return (
      <Empty title={title ?? "Kubernetes Secret"}>
        <p>The value is hidden, because it may contain credentials.</p>
        <button onClick={onReveal}>Reveal secret</button>
      </Empty>
    );
  }
  const incomplete = format === "Text" || format === "Hex" ? value.length > maxShownBytes : truncated;
  const fileName = key.slice(key.lastIndexOf("/") + 1).replace(/[^\w.-]/g, "_") || "value";
  return (
    <div class="viewer">
      <div class="toolbar">
        <Choice label="Format" options={options} value={format} onChange={setChosen} />
        {title && <h3>{title}</h3>}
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
      {incomplete && <p class="muted">Only the beginning is shown. Download the value to see all of it.</p>}
    </div>
  );
}

/** Returns the line differences between two values, in a format that applies to both. */
function differences(before: Bytes, after: Bytes) {
  const raw = [before, after].map(isBinary(before) || isBinary(after) ? asHex : asText);
  const json = raw.map(formatJSON);
  const useJSON = json[0] && json[1] && json[0] !== json[1]; // formatting must not hide the only change
  const [old, current] = (useJSON ? json : raw).map((text) => `${text}\n`);
  // The algorithm is slow for long, unrelated values.
  const replaced = [
    { removed: true, added: false, value: old },
    { removed: false, added: true, value: current },
  ];
  return diffLines(old, current, { timeout: 50, maxEditLength: maxLines }) ?? replaced;
}

/** Shows one of two values, and marks the lines that the other one lacks. */
export function Diff({ before, after, side, label }: { before: Bytes; after: Bytes; side: "before" | "after"; label: string }) {
  const parts = useMemo(() => differences(before, after), [before, after]);
  return (
    <pre class="value diff" tabIndex={0} role="group" aria-label={label}>
      {parts.map(({ added, removed, value }) => {
        if ((added && side === "before") || (removed && side === "after")) return null;
        const Line = added ? "ins" : removed ? "del" : "span";
        const lines = value.slice(0, -1).split("\n");
        if (lines.length > maxLines) lines.splice(maxLines, Infinity, "⋯");
        return <Line>{lines.map((line) => (added ? "+ " : removed ? "− " : "  ") + line).join("\n")}</Line>;
      })}
      {Math.max(before.length, after.length) > maxShownBytes && <span>Only the first {formatSize(maxShownBytes)} are compared.</span>}
    </pre>
  );
}
