// Keys and values are arbitrary bytes, which need not be valid UTF-8.

/** A string with one character per byte, as used by atob and btoa. Such strings compare in the store's key order. */
export type Bytes = string;

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export const toArray = (bytes: Bytes) => Uint8Array.from(bytes, (c) => c.charCodeAt(0));

/** Encodes text as UTF-8. */
export const encode = (text: string): Bytes => Array.from(new TextEncoder().encode(text), (b) => String.fromCharCode(b)).join("");

/** Decodes UTF-8. The result is undefined if the bytes are not valid UTF-8. */
export function decode(bytes: Bytes): string | undefined {
  try {
    return decoder.decode(toArray(bytes));
  } catch {
    return undefined;
  }
}

const hexOf = (byte: string) => byte.charCodeAt(0).toString(16).padStart(2, "0");

export const escapeBytes = (bytes: Bytes) => Array.from(bytes, (b) => `\\x${hexOf(b)}`).join("");

const multibyte = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g;

/** Returns text for a value. Invalid bytes, and invisible characters that could disguise the text, are written as \xNN. */
export function displayValue(bytes: Bytes): string {
  const text = decode(bytes) ?? bytes.replace(multibyte, (sequence) => decode(sequence) ?? escapeBytes(sequence));
  return text.replace(/(?![\t\n\u200d])[\p{Cc}\p{Cf}]/gu, (c) => escapeBytes(encode(c)));
}

/** Returns a single line for a name. It escapes more than displayValue, so that different names look different. */
export const display = (bytes: Bytes) =>
  displayValue(bytes.replace(/\\(?=x)/g, escapeBytes)).replace(/(?! )[\t\n\p{Z}\p{Default_Ignorable_Code_Point}]/gu, (c) => escapeBytes(encode(c)));

/** Reports whether a text field preserves the bytes. For example, a text field would drop carriage returns. */
export const isPlainText = (bytes: Bytes) => displayValue(bytes) === decode(bytes);

export const percentEncode = (bytes: Bytes) => bytes.replace(/[^\w./~-]/g, (b) => `%${hexOf(b).toUpperCase()}`);

export const percentDecode = (text: string): Bytes => text.replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));

/** Encodes a query or a form. Undefined parameters are omitted. */
export const query = (parameters: Record<string, Bytes | undefined>) =>
  Object.entries(parameters)
    .flatMap(([name, value]) => (value === undefined ? [] : `${name}=${percentEncode(value)}`))
    .join("&");

/** Returns the first key after all keys with the prefix. As in etcd, a zero byte means that there is no such key. */
export function prefixEnd(prefix: Bytes): Bytes {
  const rest = prefix.replace(/\xff+$/, "");
  return rest === "" ? "\0" : rest.slice(0, -1) + String.fromCharCode(rest.charCodeAt(rest.length - 1) + 1);
}

export const toHex = (bytes: Bytes) => Array.from(bytes, hexOf).join(" ");

export function fromHex(text: string): Bytes {
  const digits = text.replace(/\s/g, "");
  if (!/^[\da-f]*$/i.test(digits) || digits.length % 2) {
    throw new Error("The value is not valid hexadecimal. Enter two digits for each byte, such as 68 69 0a.");
  }
  return percentDecode(digits.replace(/../g, "%$&"));
}

/** Formats bytes like hexdump -C. */
export const hexDump = (bytes: Bytes, width = 16) =>
  Array.from({ length: Math.ceil(bytes.length / width) }, (_, row) => {
    const line = bytes.slice(row * width, (row + 1) * width);
    return `${(row * width).toString(16).padStart(6, "0")}  ${toHex(line).padEnd(3 * width)} ${line.replace(/[^ -~]/g, ".")}`;
  }).join("\n");

/** Indents a JSON object or array, or returns undefined. It works on the text, because parsing would round large numbers. */
export function formatJSON(text: string): string | undefined {
  try {
    if (!(JSON.parse(text) instanceof Object)) return undefined;
  } catch {
    return undefined;
  }
  let depth = 0;
  const newline = () => "\n" + "  ".repeat(Math.min(depth, 40));
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|[{[]\s*[}\]]|[{}[\],:]|\s+/g, (token) => {
    if (token[0] === '"') return token;
    if (token === "{" || token === "[") return (depth++, token + newline());
    if (token === "}" || token === "]") return (depth--, newline() + token);
    if (token === ",") return token + newline();
    return token === ":" ? ": " : token.replace(/\s/g, "");
  });
}
