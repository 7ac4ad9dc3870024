// The earlier versions of a v3 key.
import { useRef, useState } from "preact/hooks";
import { APIError, callV3 } from "./api";
import type { Bytes } from "./bytes";
import { Failure } from "./controls";
import { formatSize } from "./format";
import { useLoad } from "./hooks";
import type { Entry, KeyValue } from "./spaces";
import { Diff } from "./value";

const pageSize = 10;

/** The gRPC status of a read at a compacted revision. */
const outOfRange = 11;

type Version = Pick<Entry, "value" | "modified" | "version">;

/** Returns up to count versions of a key, newest first. Each version is found by a read just before the next one. */
async function versionsOf(key: Bytes, latest: Version, count: number, signal: AbortSignal) {
  const versions = [latest];
  try {
    for (let last = latest; versions.length < count && last.version! > 1; versions.push(last)) {
      const revision = String(BigInt(last.modified) - 1n);
      const [kv] = (await callV3<{ kvs: KeyValue[] }>("/kv/range", { key: btoa(key), revision }, signal)).kvs;
      last = { value: atob(kv.value ?? ""), modified: kv.mod_revision, version: Number(kv.version) };
    }
  } catch (error) {
    if (!(error instanceof APIError && error.code === outOfRange)) throw error;
  }
  return versions;
}

export function History({ entry }: { entry: Entry }) {
  const [count, setCount] = useState(pageSize);
  // One more version is needed for the last difference.
  const { data, error } = useLoad((signal) => versionsOf(entry.key, entry, count + 1, signal), [entry.modified, count]);
  const loaded = useRef<Version[]>([]); // stays visible while newer versions are loaded
  const versions = (loaded.current = data ?? loaded.current);
  const oldest = versions.at(-1);
  return (
    <div class="history">
      <Failure error={error} />
      {versions.slice(0, count).map(({ value, modified, version }, i) => (
        <section key={modified}>
          <h3>
            Version {version}{" "}
            <span class="muted">
              Revision {modified} · {formatSize(value.length)}
              {i === 0 && " · Current"}
              {version === 1 && " · Created"}
              {value === versions[i + 1]?.value && " · Same value"}
            </span>
          </h3>
          {value !== versions[i + 1]?.value && (
            <Diff label={`Changes in version ${version}`} before={versions[i + 1]?.value ?? value} after={value} side={versions[i + 1] ? undefined : "after"} />
          )}
        </section>
      ))}
      {versions.length > count && <button onClick={() => setCount(count + pageSize)}>Show older versions</button>}
      {data && versions.length <= count && oldest!.version! > 1 && <p class="muted">Older versions have been compacted.</p>}
    </div>
  );
}
