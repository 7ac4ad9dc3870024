// A live list of the changes to a key or a prefix.
import { useEffect, useState } from "preact/hooks";
import { display } from "./bytes";
import { Badge, Command, Empty, Failure, Notice, Table, useCommands } from "./controls";
import { formatZonedClock, formatCount } from "./format";
import { type Change, linkTo, type Space, type Target } from "./spaces";

const maxShown = 100;
const previewBytes = 120;
const maxKeyBytes = 2048;

/** Events are displayed at this interval in milliseconds, however often they arrive. */
const renderInterval = 250;

/** A watch stops at this number of events per second. The list would be unreadable, and the watch would slow the cluster. */
const maxRate = 500;

type Status = "connecting" | "live" | "paused" | "overloaded" | "ended" | Error;

type Received = Change & { id: number; time: number };

/** The first bytes of a Kubernetes object are not informative, and could be part of a Secret. */
const isKubernetes = (key: string, value?: string) =>
  !!value && (key.includes("/registry/secrets/") || /^k8s(\0|:enc:)|"(apiVersion"|kind":\s*"Secret")/.test(value));

export function EventStream({ space, target }: { space: Space; target: Target }) {
  const [events, setEvents] = useState<Received[]>([]);
  const [status, setStatus] = useState<Status>("connecting");
  const running = status === "connecting" || status === "live";

  useEffect(() => {
    if (!running) return;
    const stop = new AbortController();
    const end = (status: Status) => stop.signal.aborted || setStatus(status);
    let pending: Received[] = [];
    const flush = () => {
      const added = pending.slice(-maxShown).reverse();
      if (added.length > 0) setEvents((shown) => [...added, ...shown].slice(0, maxShown));
      pending = [];
    };
    const receive = async (): Promise<Status> => {
      let [second, count] = [0, 0];
      for await (const changes of space.watch(target, stop.signal)) {
        const time = Date.now();
        setStatus("live");
        pending.push(
          ...changes.slice(-maxShown).map((c) => ({ ...c, key: c.key.slice(0, maxKeyBytes), value: c.value?.slice(0, previewBytes), id: Math.random(), time })),
        );
        if (time - second > 1000) [second, count] = [time, 0];
        if ((count += changes.length) > maxRate) return "overloaded";
      }
      return "ended";
    };
    receive().then(end, end);
    const timer = setInterval(flush, renderInterval);
    // A hidden tab must not occupy one of the browser's few connections.
    document.addEventListener("visibilitychange", () => end("paused"), { signal: stop.signal });
    return () => (stop.abort(), clearInterval(timer), flush());
  }, [running]);

  const command = space.etcdctl(useCommands(), "watch", target);
  const rows = events.map(({ id, time, revision, action, key, value }) => ({
    key: String(id),
    cells: [
      formatZonedClock(time),
      revision,
      <Badge tone={/delete|expire/i.test(action) ? "bad" : "good"}>{action}</Badge>,
      key.length < maxKeyBytes ? <a href={linkTo(space, { key, prefix: false })}>{display(key)}</a> : `${display(key.slice(0, previewBytes))}…`,
      isKubernetes(key, value) ? <span class="muted">Kubernetes object</span> : display(value ?? "") + (value?.length === previewBytes ? "…" : ""),
    ],
  }));
  return (
    <div class="events">
      <div class="toolbar">
        <span class={`state ${status === "live" ? "good" : "neutral"}`} role="status">
          {status === "live" ? "Watching" : running ? "Connecting" : "Paused; changes in the meantime are not shown"}
        </span>
        <div class="actions">
          <button onClick={() => setStatus(running ? "paused" : "connecting")}>{running ? "Pause" : "Resume"}</button>
          <button onClick={() => setEvents([])}>Clear</button>
        </div>
      </div>
      {status instanceof Error && <Failure error={status} />}
      {status === "ended" && <Notice tone="warning">The node ended the watch, because of a shutdown, a restore or a change of permissions.</Notice>}
      {status === "overloaded" && (
        <Notice tone="warning">
          More than {formatCount(maxRate)} events arrived in one second. Watch a longer prefix, or use the command line.
          <Command text={command} />
        </Notice>
      )}
      {rows.length > 0 ? (
        <Table columns={["Time", space.revision === "index" ? "Index" : "Revision", "Action", "Key", "Value"]} rows={rows} />
      ) : (
        running && (
          <Empty title="Waiting for changes">
            <p>Each write, deletion and expiry appears here as it happens.</p>
            <Command text={command} />
          </Empty>
        )
      )}
    </div>
  );
}
