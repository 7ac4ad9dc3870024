// The origin of a change or a lease.
import { display, encode } from "./bytes";

export interface Author {
  kind: string;
  name?: string;
  /** Only the root role receives it. */
  address?: string;
}

const reservedNames = ["anonymous", "unknown", "client", "lease expiry", "table restore"];

/** Escapes a character like Go's strconv.Quote. */
function escape(c: string) {
  const short = '\x07\b\f\n\r\t\v"\\'.indexOf(c);
  if (short >= 0) return `\\${'abfnrtv"\\'[short]}`;
  const code = c.codePointAt(0)!;
  const [letter, digits] = code < 0x80 ? ["x", 2] : code < 0x10000 ? ["u", 4] : ["U", 8];
  return `\\${letter}${code.toString(16).padStart(digits, "0")}`;
}

const isAddress = (word: string) =>
  /^((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.){4}$/.test(`${word}.`) || (/^[\da-f:.]+(%.+)?$/i.test(word) && URL.canParse(`http://[${word.split("%")[0]}]`));

/** Returns a name, which is quoted if it could pass for another author. It must equal Author.label in httpd/inspect, which filters match. */
export function labelOf({ kind, name }: Author) {
  if (kind !== "client") return kind;
  if (!name) return "anonymous";
  const escaped = name.replace(/["\\]|[^ \p{L}\p{M}\p{N}\p{P}\p{S}]/gu, escape);
  return escaped !== name || reservedNames.includes(name) || isAddress(name.split(" ")[0]) || /\(|^ | $/.test(name) ? `"${escaped}"` : name;
}

export const AuthorName = ({ author }: { author: Author }) => (
  <>
    <bdi class="author">{display(encode(labelOf(author)))}</bdi>
    {author.address && <span class="muted"> ({display(encode(author.address))})</span>}
  </>
);
