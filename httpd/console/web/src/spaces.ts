// The operations of the two key spaces, behind one interface.
import { APIError, callV3, objectsOf, request, send } from "./api";
import type { Author } from "./author";
import { type Bytes, display, encode, percentEncode, prefixEnd, query } from "./bytes";
import type { Commands } from "./commands";
import type { Caller, Permission } from "./overview";

export type SpaceName = "v2" | "v3";

/** A key or a directory. Indices, revisions and lease IDs are strings, because they can exceed 2^53. */
export interface Entry {
  /** The key of a directory ends with a slash. */
  key: Bytes;
  dir: boolean;
  /** The key is too long to list or to open. */
  truncated?: boolean;
  size: number;
  /** Empty in a listing, and if the text is hidden. */
  value: Bytes;
  created: string;
  modified: string;
  version?: number;
  lease?: string;
  /** The time of expiry, on the clock of performance.now. */
  expires?: number;
  /** The last write of a v3 key. */
  time?: string;
  author?: Author;
  totals?: Totals;
  /** The readable form of the value. It is absent in a listing. */
  text?: { format: "text" | "json" | "kubernetes" | "encrypted" | "binary"; title?: string; body: string; hidden?: boolean; truncated?: boolean };
}

/** The number of keys with a prefix, and the size of their values. Partial totals are lower bounds. */
export interface Totals {
  keys: number;
  bytes: number;
  partial?: boolean;
}

export interface Page {
  entries: Entry[];
  /** The key after which the next page begins, if there is one. */
  next?: Bytes;
  totals?: Totals;
}

async function browse(parameters: Record<string, Bytes | undefined>, signal?: AbortSignal): Promise<Page> {
  type Encoded = Omit<Entry, "value"> & { value?: string; ttl_ms?: number };
  const page = await request<Omit<Page, "entries"> & { entries: Encoded[] }>("GET", `/v1/browse?${query(parameters)}`, { signal });
  const entries = page.entries.map(({ ttl_ms, ...entry }) => ({
    ...entry,
    key: atob(entry.key),
    dir: !!entry.dir,
    value: atob(entry.value ?? ""),
    expires: ttl_ms === undefined ? undefined : performance.now() + ttl_ms,
  }));
  return { entries, next: page.next && atob(page.next), totals: page.totals };
}

/** Returns the page of entries with a prefix that follows the key after. */
export const list = (space: Space, prefix: Bytes, after?: Bytes, signal?: AbortSignal) => browse({ space: space.name, prefix, after }, signal);

/** Like list, but also counts the keys of the prefix and of each directory, which is more expensive. */
export const listWithTotals = (space: Space, prefix: Bytes, after?: Bytes, signal?: AbortSignal) =>
  browse({ space: space.name, prefix, after, totals: "true" }, signal);

const searchPageSize = 100;

/** Returns a page of the keys that contain a text. The targets must be sorted and must not overlap. */
export async function search(space: Space, targets: Target[], contains: Bytes, after: Bytes | undefined, signal: AbortSignal): Promise<Page> {
  const entries: Entry[] = [];
  for (const { key, prefix } of targets) {
    if (!prefix && (key <= (after ?? "") || !display(key).toLowerCase().includes(display(contains).toLowerCase()))) continue;
    // The server limits the work of each request, so a page can take several.
    let next = after;
    do {
      const page = await browse({ space: space.name, ...(prefix ? { prefix: key, contains, after: next } : { key }) }, signal);
      entries.push(...page.entries);
      next = page.next;
      if (next && entries.length >= searchPageSize) return { entries, next };
    } while (next);
  }
  return { entries };
}

/** Returns a key with its value, or null if it does not exist. The value of a Kubernetes Secret requires reveal. */
export const get = async (space: Space, key: Bytes, { signal, reveal = false }: { signal?: AbortSignal; reveal?: boolean }) =>
  (await browse({ space: space.name, key, reveal: String(reveal) }, signal)).entries.at(0) ?? null;

export interface Write {
  key: Bytes;
  value: Bytes;
  /** The version to replace, or null to create the key. */
  base: Entry | null;
  /** In seconds. Without it, a v2 key does not expire, and a v3 key keeps its lease. */
  ttl?: string;
}

export interface Change {
  revision: string;
  action: string;
  key: Bytes;
  value?: Bytes;
}

/** The keys that an operation applies to: one key, or all keys with a prefix. */
export interface Target {
  key: Bytes;
  prefix: boolean;
}

export interface Space {
  name: SpaceName;
  /** The prefix of all keys. */
  root: Bytes;
  /** What the API calls the number that orders changes. */
  revision: string;
  /** Writes a key if it has not changed, and reports whether it did so. */
  write(write: Write): Promise<boolean>;
  /** Deletes a directory, or a key if it has not changed, and reports whether it did so. */
  remove(entry: Entry): Promise<boolean>;
  /** Returns changes until the server ends the watch. An empty list means that the watch has started. */
  watch(target: Target, signal: AbortSignal): AsyncGenerator<Change[]>;
  /** Returns the keys that a permission covers, or undefined if they do not form a key or a prefix. */
  targetOf(permission: Permission): Target | undefined;
  covers(permission: Permission, key: Bytes): boolean;
  curl(commands: Commands, target: Target): string;
  etcdctl(commands: Commands, verb: "get" | "watch", target: Target): string;
}

const v2Path = (key: Bytes, parameters: Record<string, Bytes | undefined> = {}) => `/v2/keys${percentEncode(key)}?${query(parameters)}`.replace(/\?$/, "");

/** Reports whether the conditions of a v2 request held. Codes 100, 101 and 105 mean "not found", "compare failed" and "exists". */
const v2Conditional = (response: Promise<unknown>) =>
  response.then(
    () => true,
    (error) => (error instanceof APIError && [100, 101, 105].includes(error.code!) ? false : Promise.reject(error)),
  );

/** Returns the directory that contains the keys with a prefix, with a trailing slash. */
export const directoryOf = (prefix: Bytes) => prefix.slice(0, prefix.lastIndexOf("/") + 1);

const v2: Space = {
  name: "v2",
  root: "/",
  revision: "index",

  async write({ key, value, base, ttl }) {
    // The browser would resolve such segments, and send the request to another key or API.
    if (/\/\.{0,2}(\/|$)/.test(key)) throw new Error('A v2 key cannot end with a slash, or contain "//", "/./" or "/../".');
    const condition = base ? { prevIndex: base.modified } : { prevExist: "false" };
    return v2Conditional(request("PUT", v2Path(key), { form: query({ value, ttl, ...condition }) }));
  },

  remove: ({ key, dir, modified }) => v2Conditional(request("DELETE", v2Path(key, dir ? { recursive: "true" } : { prevIndex: modified }))),

  async *watch({ key, prefix }, signal) {
    type Event = { action: string; node: { key: string; value?: string; modifiedIndex: number } };
    const path = v2Path(prefix ? directoryOf(key) : key, { wait: "true", stream: "true", recursive: String(prefix) });
    const response = await send("GET", path, { signal });
    yield [];
    for await (const { action, node } of objectsOf<Event>(response)) {
      const change = { revision: String(node.modifiedIndex), action, key: encode(node.key), value: node.value && encode(node.value) };
      if (!prefix || change.key.startsWith(key) || key.startsWith(`${change.key}/`)) yield [change];
    }
  },

  targetOf(permission) {
    const pattern = atob(permission.key);
    return { key: pattern.replace(/\*$/, "") || "/", prefix: pattern.endsWith("*") };
  },

  covers(permission, key) {
    const target = v2.targetOf(permission)!;
    return target.prefix ? key.startsWith(target.key) : key === target.key;
  },

  curl: ({ curl }, { key, prefix }) => curl("GET", prefix ? v2Path(directoryOf(key), { recursive: "true" }) : v2Path(key)),

  etcdctl({ etcdctl }, verb, { key, prefix }) {
    const words = verb === "watch" ? ["watch", "--forever"] : [prefix ? "ls" : "get"];
    return etcdctl("v2", ...words, ...(prefix ? ["--recursive", directoryOf(key)] : [key]));
  },
};

export interface KeyValue {
  key: string;
  value?: string;
  mod_revision: string;
  version?: string;
}

const v3Range = ({ key, prefix }: Target) => (prefix ? { key: btoa(key || "\0"), range_end: btoa(prefixEnd(key)) } : { key: btoa(key) });

/** Runs an operation if a key is still at a version, or still does not exist, and reports whether it did so. */
async function v3Conditional(key: Bytes, base: Entry | null, operation: unknown) {
  const compare = [{ key: btoa(key), target: "MOD", result: "EQUAL", mod_revision: base?.modified ?? "0" }];
  return (await callV3<{ succeeded?: boolean }>("/kv/txn", { compare, success: [operation] })).succeeded ?? false;
}

const v3: Space = {
  name: "v3",
  root: "",
  revision: "revision",

  async write({ key, value, base, ttl }) {
    const lease = ttl ? (await callV3<{ ID: string }>("/lease/grant", { TTL: ttl })).ID : base?.lease;
    const written = await v3Conditional(key, base, { request_put: { key: btoa(key), value: btoa(value), lease } });
    if (ttl && !written) await callV3("/lease/revoke", { ID: lease });
    return written;
  },

  async remove(entry) {
    if (!entry.dir) return v3Conditional(entry.key, entry, { request_delete_range: { key: btoa(entry.key) } });
    await callV3("/kv/deleterange", v3Range({ key: entry.key, prefix: true }));
    return true;
  },

  async *watch(target, signal) {
    type Result = { canceled?: boolean; cancel_reason?: string; events?: { type?: string; kv: KeyValue }[] };
    const response = await send("POST", "/v3/watch", { json: { create_request: v3Range(target) }, signal });
    for await (const { result, error } of objectsOf<{ result?: Result; error?: { message: string } }>(response)) {
      if (!result || result.canceled) {
        const reason = error?.message ?? result?.cancel_reason ?? "the events were compacted";
        throw new APIError(/permission denied/.test(reason) ? 403 : 500, reason);
      }
      yield (result.events ?? []).map(({ type, kv }) => ({
        revision: kv.mod_revision,
        action: type === "DELETE" ? "delete" : "put",
        key: atob(kv.key),
        value: atob(kv.value ?? ""),
      }));
    }
  },

  targetOf(permission) {
    const [key, end] = [atob(permission.key), atob(permission.range_end ?? "")];
    const prefix = key === "\0" ? "" : key;
    return !end ? { key, prefix: false } : end === prefixEnd(prefix) ? { key: prefix, prefix: true } : undefined;
  },

  covers(permission, key) {
    const [start, end] = [atob(permission.key), atob(permission.range_end ?? "")];
    return end ? (key || "\0") >= start && (end === "\0" || key < end) : key === start;
  },

  curl: ({ curl }, target) => curl("POST", "/v3/kv/range", JSON.stringify(v3Range(target))),

  etcdctl: ({ etcdctl }, verb, { key, prefix }) => etcdctl("v3", verb, ...(prefix ? ["--prefix"] : []), ...(key.startsWith("-") ? ["--"] : []), key),
};

export const spaces = { v2, v3 };

/** Returns the location of a key or a prefix on the Keys page. */
export const linkTo = (space: Space, { key, prefix }: Target) => `#/keys/${space.name}?${query({ [prefix ? "prefix" : "key"]: key })}`;

/** Returns the keys that the caller can list, without those that another target contains. */
export function readable(caller: Caller, space: Space): Target[] {
  if (caller.root) return [{ key: space.root, prefix: true }];
  const targets = caller[space.name].flatMap((p) => (p.read && space.targetOf(p)) || []);
  const contains = (a: Target, b: Target) => (a.prefix ? b.key.startsWith(a.key) : !b.prefix && a.key === b.key);
  return targets
    .sort((a, b) => (a.key === b.key ? Number(b.prefix) - Number(a.prefix) : a.key < b.key ? -1 : 1))
    .filter((target, i) => !targets.slice(0, i).some((earlier) => contains(earlier, target)));
}

/** Decides whether to offer a change. The server decides whether to allow it. */
export const mayWrite = (caller: Caller, space: Space, key?: Bytes) =>
  caller.root || caller[space.name].some((p) => p.write && (key === undefined || space.covers(p, key)));
