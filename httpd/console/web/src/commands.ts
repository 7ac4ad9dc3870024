// The commands that are equivalent to the console's actions. Users paste them into a shell, so every argument is quoted.
import { endpoint } from "./api";
import { type Bytes, decode, encode, escapeBytes, isPlainText } from "./bytes";
import type { Caller } from "./overview";

function quote(bytes: Bytes): string {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(bytes)) return bytes;
  if (isPlainText(bytes) && !/[\t\n'\\]/.test(bytes)) return `'${decode(bytes)}'`;
  return `$'${bytes.replace(/[^ -~]|['\\!]/g, escapeBytes)}'`;
}

/** Joins the words of a command. A shell would truncate a word at a zero byte, and so operate on a different key. */
const shell = (words: Bytes[]) =>
  words.some((word) => word.includes("\0")) ? "# This command cannot express a zero byte. Use curl instead." : words.map(quote).join(" ");

/** Builds a command that needs no cluster. Its arguments are text. */
export const offlineCommand = (...words: string[]) => shell(["holdfast", ...words.map(encode)]);

/** Returns the global option that selects a key space. */
export const apiFlags = (space: string) => (space === "v2" ? ["--api", "2"] : []);

/** Builds commands for a caller. The commands prompt for a password, or read a token from HOLDFAST_TOKEN. */
export function commandsFor(caller: Caller) {
  const usesToken = caller.name.startsWith("token ");
  const login = (flag: string) => (caller.name && !usesToken ? [flag, encode(caller.name)] : []);
  const endpoints = endpoint === "http://127.0.0.1:2379" ? [] : ["--endpoints", endpoint];
  const holdfastBytes = (...words: Bytes[]) => shell(["holdfast", ...endpoints, ...login("--username"), ...words]);
  return {
    holdfastBytes,
    /** Its arguments are text. */
    holdfast: (...words: string[]) => holdfastBytes(...words.map(encode)),
    /** Its arguments are bytes. The v2 API requires etcdctl 3.5 or earlier. */
    etcdctl: (space: "v2" | "v3", ...words: Bytes[]) =>
      (space === "v2" ? "ETCDCTL_API=2 " : "") + shell(["etcdctl", ...endpoints, ...login(space === "v2" ? "--username" : "--user"), ...words]),
    curl: (method: string, path: string, body?: string) =>
      shell(["curl", ...login("-u"), ...(method === "GET" ? [] : ["-X", method]), endpoint + path, ...(body ? ["-d", body] : [])]) +
      (usesToken ? ' -H "Authorization: Bearer $HOLDFAST_TOKEN"' : ""),
  };
}

export type Commands = ReturnType<typeof commandsFor>;
