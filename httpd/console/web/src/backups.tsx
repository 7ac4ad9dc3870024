// Snapshots of the whole store, and backups of tables.
import { useEffect, useState } from "preact/hooks";
import { APIError, authorization, chunksOf, download, endpoint, noResponse, request, send } from "./api";
import { Plan, type Preview } from "./changes";
import { offlineCommand } from "./commands";
import {
  Badge,
  Card,
  Checkbox,
  Command,
  CopyButton,
  Dialog,
  DialogButton,
  type DialogProps,
  Empty,
  Failure,
  Field,
  Notice,
  Progress,
  Select,
  Table,
  Time,
  useCommands,
  useFields,
  Warnings,
} from "./controls";
import { formatCount, formatDuration, formatSize, formatTime, plural, sentence } from "./format";
import { reloadAll, useAction, useLoad } from "./hooks";
import { useOverview } from "./overview";
import { useClusterEvents } from "./timeline";

/** Snapshots and backups have no time limit. */
const unlimited = () => new AbortController().signal;

export function BackupsSection() {
  return (
    <>
      <Snapshots />
      <ScheduledSnapshots />
      <TableBackups />
    </>
  );
}

/** Returns a button that downloads a snapshot, and its error. onDone receives the name of the file and a description. */
function useDownload(label: string, onDone: (name: string, result: string) => void) {
  const { health } = useOverview();
  const { busy, error, run } = useAction();
  const [received, setReceived] = useState(0);
  const stale = health === "unhealthy";
  const save = async () => {
    const [name, chunks] = [`holdfast-${new Date().toISOString().replace(/[-:]|\.\d+/g, "")}.snap`, [] as BlobPart[]];
    let size = 0;
    setReceived(0);
    for await (const chunk of chunksOf(await send("GET", stale ? "/v1/snapshot?stale" : "/v1/snapshot", { signal: unlimited() }))) {
      chunks.push(chunk);
      setReceived((size += chunk.length));
    }
    download(name, chunks);
    onDone(name, `Downloaded ${name} (${formatSize(size)}).${stale ? " There is no leader, so it may lack the latest writes." : ""}`);
  };
  const button = (
    <button type="button" class="primary" aria-disabled={busy} onClick={() => busy || run(save)}>
      {busy ? `Downloading… ${formatSize(received)}` : label}
    </button>
  );
  return { button, error };
}

function Snapshots() {
  const [result, setResult] = useState("");
  const { button, error } = useDownload("Download snapshot", (_, result) => setResult(result));
  const restored = useClusterEvents().findLast((event) => event.kind === "restored");
  const actions = (
    <>
      <DialogButton class="caution" dialog={(props) => <RestoreSnapshot {...props} onDone={setResult} />}>
        Restore snapshot
      </DialogButton>
      {button}
    </>
  );
  return (
    <Card title="Snapshots" actions={actions}>
      <p class="muted">A snapshot is a single file with all v2 and v3 keys, users, roles and encrypted secrets.</p>
      {result && !error && <Notice tone="good">{result}</Notice>}
      {restored && (
        <Notice tone="neutral">
          Last restore, <Time at={restored.time} />: {restored.message}.
        </Notice>
      )}
      <Failure error={error} />
    </Card>
  );
}

interface SavedSnapshot {
  lineage: string;
  file: string;
  members?: string[];
  time: string;
  revision: string;
  bytes: number;
}

interface Point {
  index: string;
  revision: string;
  time: string;
}

interface SavedLineage {
  lineage: string;
  location: string;
  members?: string[];
  ranges: { first: Point; last: Point; awaits_log?: boolean }[];
  omitted_ranges?: number;
  end: Point;
}

interface SavedSnapshots {
  lineage: string;
  schedule?: { location: string; interval_ms: number; log_interval_ms: number; retain: number };
  lineages: SavedLineage[];
  snapshots: SavedSnapshot[];
  members?: BackupMember[];
  warnings?: string[];
  failed?: boolean;
}

interface BackupMember {
  name: string;
  encrypted: boolean;
  keys?: string[];
  wrong_keys?: boolean;
}

function describeKeys({ encrypted, keys = [], wrong_keys }: BackupMember) {
  if (wrong_keys) return `blocked by a missing or wrong key (keys: ${keys.join(", ") || "none"})`;
  const [first, ...others] = keys;
  if (!first) return encrypted ? "encrypted, but the key is unknown" : "not encrypted";
  return `encrypted with key ${first}${others.length > 0 ? ` (other keys: ${others.join(", ")})` : ""}`;
}

/** Shows a line for each group of members that have the same keys. */
function Encryption({ members }: { members: BackupMember[] }) {
  const namesWith = (state: string) => members.flatMap((member) => (describeKeys(member) === state ? member.name : []));
  return (
    <>
      {[...new Set(members.map(describeKeys))].map((state) => (
        <p>
          On {namesWith(state).join(", ")}, the backup is <strong>{state}</strong>.
        </p>
      ))}
    </>
  );
}

const recentSnapshots = 5;

/** Shows the ranges and gaps of a lineage, newest first, and the command that rebuilds a point. */
function Recoverable({ saved, isCurrent, showsAll }: { saved: SavedLineage; isCurrent: boolean; showsAll: boolean }) {
  const { lineage, location, members, end } = saved;
  const ranges = saved.ranges.slice(showsAll ? 0 : -recentSnapshots);
  const omitted = (saved.omitted_ranges ?? 0) + saved.ranges.length - ranges.length;
  const describe = ({ time, revision }: Point) => `${formatTime(time)} (revision ${revision})`;
  const rows = ranges.flatMap(({ first, last, awaits_log }, i) => {
    const next = ranges[i + 1]?.first ?? end;
    const range = { key: first.index, cells: [<Badge tone="good">Recoverable</Badge>, describe(first), describe(last)] };
    const gap = { key: `after ${last.index}`, cells: [<Badge tone="neutral">{awaits_log ? "Not uploaded" : "Gap"}</Badge>, describe(last), describe(next)] };
    return next.index === last.index ? [range] : [range, gap];
  });
  const newest = ranges.at(-1)?.last;
  return (
    <>
      <p>
        <strong>
          {isCurrent ? "Current" : "Other"} lineage {lineage}
        </strong>
        , in <code class="file">{location}</code>
        {members && ` on ${members.join(", ")}`}
      </p>
      {newest ? (
        <Table columns={["State", "From", "To"]} rows={rows.reverse()} />
      ) : (
        <p class="muted">Nothing can be recovered, because the log has no snapshot.</p>
      )}
      {omitted > 0 && <p class="muted">Not shown: {plural(omitted, "older range")}.</p>}
      {newest && (
        <Command
          label="Copy rebuild command"
          text={offlineCommand("snapshot", "save", "--from", location, "--lineage", lineage, "--at", newest.revision, "recovered.snap")}
        />
      )}
    </>
  );
}

function ScheduledSnapshots() {
  const { holdfast } = useCommands();
  const [showsAll, setShowsAll] = useState(false);
  // Listing the log in a bucket is slow and billed, so this request is not repeated automatically.
  const { data, error } = useLoad(() => request<SavedSnapshots>("GET", "/v1/scheduled-snapshots", { signal: unlimited() }), []);
  const take = useAction();
  const { schedule, snapshots = [], lineages = [], warnings = [] } = data ?? {};
  const rows = snapshots
    .slice(showsAll ? 0 : -recentSnapshots)
    .reverse()
    .map(({ file, members, lineage, time, revision, bytes }) => ({
      key: file,
      cells: [
        <time class="taken">{formatTime(time)}</time>,
        revision,
        formatSize(bytes),
        members?.join(", ") ?? "Bucket",
        lineage === data?.lineage ? "Current" : "Other",
        <code class="file">{file}</code>,
        <CopyButton label="Copy import command" text={() => holdfast("import", file, "--prefix", "PREFIX")} />,
      ],
    }));
  const actions = schedule && (
    <>
      <button onClick={reloadAll}>Refresh</button>
      <button aria-disabled={take.busy} onClick={() => take.busy || take.run(() => request("POST", "/v1/scheduled-snapshots", { signal: unlimited() }))}>
        {take.busy ? "Saving…" : "Take snapshot now"}
      </button>
    </>
  );
  return (
    <Card title="Scheduled snapshots" actions={actions}>
      {schedule && (
        <p class="muted">
          The leader saves a snapshot to <code>{schedule.location}</code> every {formatDuration(schedule.interval_ms)}, and keeps{" "}
          {schedule.retain ? `the newest ${formatCount(schedule.retain)}` : "all of them"}.{" "}
          {schedule.log_interval_ms
            ? `It also stores the log there every ${formatDuration(schedule.log_interval_ms)}.`
            : "It does not store the log, so only the snapshots can be recovered."}
        </p>
      )}
      {data && !schedule && (
        <p class="muted">
          To save snapshots on a schedule, start the members with <code>--snapshot-location</code>.
        </p>
      )}
      <Encryption members={data?.members ?? []} />
      <Failure error={take.error ?? error} />
      {data?.failed && <Notice tone="bad">The backup cannot be listed, so its contents are unknown.</Notice>}
      <Warnings warnings={warnings} />
      {!data && !error && <p class="muted">Listing the backup…</p>}
      {lineages.length > 0 && (
        <p class="muted">
          To rebuild a snapshot of any recoverable moment, set <code>--at</code> to a revision or a time, and run the command on a machine that can read the
          location. Then restore the snapshot, or copy keys from it with <code>holdfast import</code>.
          {data?.members?.some((member) => member.encrypted) && (
            <>
              {" "}
              The commands need the backup’s key, so add <code>--snapshot-key-file</code>.
            </>
          )}
        </p>
      )}
      {[...lineages].reverse().map((saved) => (
        <Recoverable saved={saved} isCurrent={saved.lineage === data?.lineage} showsAll={showsAll} />
      ))}
      {rows.length > 0 && <Table columns={["Time", "v3 revision", "Size", "Stored on", "Lineage", "File", ""]} rows={rows} />}
      {rows.length < snapshots.length && (
        <button class="quiet" onClick={() => setShowsAll(true)}>
          Show all {plural(snapshots.length, "snapshot")}
        </button>
      )}
    </Card>
  );
}

/** Uploads a snapshot with XMLHttpRequest, because fetch does not report the progress of an upload. */
const upload = (file: File, onProgress: (sent: number) => void) =>
  new Promise((resolve, reject) => {
    const xhr = new XMLHttpRequest();
    xhr.open("PUT", `${endpoint}/v1/snapshot`);
    for (const [name, value] of Object.entries(authorization())) xhr.setRequestHeader(name, value);
    xhr.upload.onprogress = (e) => onProgress(e.loaded);
    xhr.onload = () => {
      if (xhr.status === 200) resolve(null);
      else
        reject(
          xhr.status === 400
            ? new Error("This file is not a Holdfast snapshot, or it is damaged. Nothing was changed.")
            : APIError.from(xhr.status, xhr.responseText),
        );
    };
    xhr.onerror = () => reject(noResponse());
    xhr.send(file);
  });

function RestoreSnapshot({ onDone, onClose }: DialogProps & { onDone: (result: string) => void }) {
  const { caller } = useOverview();
  const [file, setFile] = useState<File>();
  const [sent, setSent] = useState<number>();
  const [noSave, setNoSave] = useState(false);
  const [saveFailed, setSaveFailed] = useState(false);
  // After an unknown outcome, only the first copy is certain to have the original data, so all of them are listed.
  const [copies, setCopies] = useState<string[]>([]);
  const [downloaded, setDownloaded] = useState<string>();
  const download = useDownload("Download current data", (name) => (setDownloaded(name), setNoSave(false)));
  const saveCurrent = async () => {
    try {
      const { file, members } = await request<SavedSnapshot>("POST", "/v1/scheduled-snapshots?before_restore=true", { signal: unlimited() });
      return members ? `${file} on ${members.join(", ")}` : file;
    } catch (error) {
      setSaveFailed(true);
      throw new Error(`Nothing was restored, because the current data could not be saved: ${(error as Error).message}`);
    }
  };
  const restore = async () => {
    const saved = [...new Set(noSave ? copies : [...copies, downloaded ?? (await saveCurrent())])];
    setCopies(saved);
    await upload(file!, setSent).finally(() => setSent(undefined));
    onDone(`Restored ${file!.name}.${saved.length > 0 ? ` To get the replaced data back, restore ${saved.join(" or ")}.` : ""}`);
  };
  return (
    <Dialog
      title="Restore a snapshot?"
      action="Replace all data"
      confirmation="replace"
      destructive
      command={useCommands().holdfast("snapshot", "restore", ...(noSave ? ["--no-save"] : []), file?.name ?? "FILE")}
      onSubmit={restore}
      onClose={onClose}
    >
      <p>This replaces all keys and secrets with those in the snapshot, and ends all watches. The current data is first saved to the snapshot location.</p>
      <Notice tone="warning">
        {caller.auth_enabled
          ? "Authentication stays enabled. If the snapshot has it enabled too, its users, passwords, roles and tokens replace the current ones."
          : "If the snapshot has users, roles or tokens, they replace the current ones. If it has authentication enabled, all clients will need its credentials."}{" "}
        The command below lists the exact effects before it changes anything.
      </Notice>
      <Notice tone="warning">Keys with a lease or a TTL are replaced too, so a lock or a leader key can move. Stop their clients first.</Notice>
      {copies.length > 0 && <Notice tone="neutral">Saved the earlier data to {copies.join(" and ")}.</Notice>}
      {saveFailed && (
        <div class="toolbar">
          {downloaded ? <span>Downloaded {downloaded}. Check that the browser has saved it.</span> : download.button}
          {!downloaded && (
            <Checkbox checked={noSave} onValue={setNoSave}>
              Restore without a copy of the current data
            </Checkbox>
          )}
        </div>
      )}
      <Failure error={download.error} />
      <label class="field">
        Snapshot file
        <input type="file" required onChange={(e) => setFile(e.currentTarget.files?.[0])} />
      </label>
      {sent !== undefined && (
        <div class="field">
          <Progress label="Upload" done={sent} total={file!.size} />
          <small>{sent < file!.size ? `Uploaded ${formatSize(sent)} of ${formatSize(file!.size)}` : "Verifying and restoring…"}</small>
        </div>
      )}
    </Dialog>
  );
}

interface Job {
  backup_id: string;
  location: string;
  status: "" | "running" | "completed" | "partial" | "failed";
  started: string;
}

interface BackupJob extends Job {
  error?: string;
  keys_done: number;
  nodes_done: number;
  nodes: number;
}

interface RestoreJob extends Job {
  tables: { name: string; state: string; error?: string; keys_done: number; keys: number }[];
  warnings?: string[];
}

interface Backup {
  backup_id: string;
  timestamp: string;
  tables: string[];
  location: string;
}

/** Loads the state of a job. It polls only while the job is running, because each request is written to the audit log. */
function useJob<T extends Job>(path: string, starting: boolean) {
  const [running, setRunning] = useState(false);
  const load = async (signal: AbortSignal) => {
    const job = await request<T | null>("GET", path, { signal });
    setRunning(job?.status === "running");
    return job;
  };
  return useLoad(load, [], running || starting ? 500 : undefined).data;
}

function TableBackups() {
  const [fields, bind] = useFields({ location: "" });
  const [location, setLocation] = useState("");
  const [creating, setCreating] = useState(false);
  const [opened, setOpened] = useState(false);
  const { store } = useOverview();
  const backup = useJob<BackupJob>("/api/v1/backup", creating);
  const restore = useJob<RestoreJob>("/api/v1/restore", false);
  // Start with the location that was used last.
  const lastLocation = backup?.location || restore?.location;
  useEffect(() => void (lastLocation && !fields.location && show(lastLocation)), [lastLocation]);
  const show = (location: string) => (bind("location").onValue(location), setLocation(location));
  const list = async (signal: AbortSignal) =>
    location ? request<{ backups: Backup[]; warnings?: string[] }>("GET", `/api/v1/backups?${new URLSearchParams({ location })}`, { signal }) : null;
  const { data, error } = useLoad(list, [location]);
  const [warnings, setWarnings] = useState<string[]>([]);

  const create = async (json: { location: string }) => {
    setCreating(true);
    const result = request<{ warnings: string[] | null }>("POST", "/api/v1/backup", { json, signal: unlimited() });
    setWarnings((await result.finally(() => setCreating(false))).warnings ?? []);
    show(json.location);
  };
  const rows = data?.backups.toReversed().map((b) => ({
    key: b.location + b.backup_id,
    cells: [
      <strong>{b.backup_id}</strong>,
      <Time at={b.timestamp} />,
      b.tables.slice(0, 8).join(", ") + (b.tables.length > 8 ? ` and ${b.tables.length - 8} more` : ""),
      <DialogButton class="caution" label={`Restore ${b.backup_id}`} dialog={(props) => <RestoreTables {...props} backup={b} />}>
        Restore
      </DialogButton>,
    ],
  }));
  const button = (
    <DialogButton dialog={(props) => <CreateBackup {...props} location={fields.location} create={create} job={creating ? backup : null} />}>
      Create backup
    </DialogButton>
  );
  // Most clusters have only the continuous backup.
  const isUnused = !opened && !store?.last_backup && !backup?.status && !restore;
  const actions = (
    <>
      {isUnused && <button onClick={() => setOpened(true)}>Find backups</button>}
      {button}
    </>
  );
  if (isUnused) return <Card title="Table backups" actions={actions} children={null} />;
  return (
    <Card title="Table backups" actions={actions}>
      <p class="muted">
        A table holds the v2 and v3 keys under a top-level name, and _root holds all other keys. Table backups do not include users or secrets.
      </p>
      {backup?.status && <BackupProgress job={backup} />}
      {restore && <RestoreProgress job={restore} />}
      <form class="inline" onSubmit={(e) => (e.preventDefault(), setLocation(fields.location), reloadAll())}>
        <Field label="Location" required placeholder="s3://bucket/path or file:///srv/backups" {...bind("location")} />
        <button>List backups</button>
      </form>
      <Failure error={error} />
      <Warnings warnings={[...warnings, ...(data?.warnings ?? [])]} />
      {rows && (rows.length > 0 ? <Table columns={["Name", "Created", "Tables", ""]} rows={rows} /> : <Empty title="There are no backups at this location" />)}
    </Card>
  );
}

function JobHeading({ kind, job }: { kind: string; job: Job }) {
  const tone = job.status === "completed" ? "good" : job.status === "running" ? "accent" : job.status === "partial" ? "warning" : "bad";
  return (
    <span>
      <Badge tone={tone}>{job.status}</Badge> {kind} <strong>{job.backup_id}</strong>, started <Time at={job.started} />
    </span>
  );
}

const BackupProgress = ({ job }: { job: BackupJob }) => (
  <div class="job">
    <div class="toolbar">
      <JobHeading kind="Backup" job={job} />
      <span class="muted">{plural(job.keys_done, "key")}</span>
    </div>
    {job.status === "running" && <Progress label="Backup" done={job.nodes_done} total={job.nodes} />}
    {job.error && <Notice tone="bad">{sentence(job.error)}</Notice>}
  </div>
);

function RestoreProgress({ job }: { job: RestoreJob }) {
  const command = useCommands().holdfast("backup", "restore", "--cancel");
  const [done, total] = [job.tables.reduce((n, t) => n + t.keys_done, 0), job.tables.reduce((n, t) => n + t.keys, 0)];
  const cancel = (props: DialogProps) => (
    <Dialog {...props} title="Stop the restore?" action="Stop restore" destructive command={command} onSubmit={() => request("DELETE", "/api/v1/restore")}>
      <p>Tables that have already been restored are not rolled back.</p>
    </Dialog>
  );
  const problems = job.tables.filter((t) => t.error || t.state === "skipped").map((t) => `table ${t.name}: ${t.error ?? t.state}`);
  return (
    <div class="job">
      <div class="toolbar">
        <JobHeading kind="Restore of" job={job} />
        <span class="actions muted">
          {formatCount(done)} of {plural(total, "key")}
          {job.status === "running" && <DialogButton dialog={cancel}>Stop</DialogButton>}
        </span>
      </div>
      {job.status === "running" && <Progress label="Restore" done={done} total={total} />}
      <Warnings warnings={[...problems, ...(job.warnings ?? [])]} />
    </div>
  );
}

/** Returns undefined, which selects all tables, only for an empty field. */
const tablesOf = (text: string) => (text.trim() ? text.split(",").map((name) => name.trim()) : undefined);

const backupFlags = (id: string, location: string, tables?: string[]) => [
  ...["--backup-id", id || "NAME", "--location", location || "URL"],
  ...(tables ? ["--tables", tables.join(",")] : []),
];

const tablesHint = "Separate the names with commas. Leave it empty for all tables.";

interface CreateBackupProps extends DialogProps {
  location: string;
  job?: BackupJob | null;
  create: (json: { location: string; backup_id: string; table_names?: string[] }) => Promise<void>;
}

function CreateBackup({ location, job, create, onClose }: CreateBackupProps) {
  const [fields, bind] = useFields({ id: new Date().toISOString().replace(/[-:]|\.\d+/g, ""), location, tables: "" });
  const tables = tablesOf(fields.tables);
  return (
    <Dialog
      title="Create a table backup"
      action="Create backup"
      command={useCommands().holdfast("backup", "create", ...backupFlags(fields.id, fields.location, tables))}
      onSubmit={() => create({ backup_id: fields.id, location: fields.location, table_names: tables })}
      onClose={onClose}
    >
      <Field label="Name" required {...bind("id")} />
      <Field label="Location" required hint="An s3:// URL, or a file:// URL within this member's --backup-dirs." {...bind("location")} />
      <Field label="Tables" hint={tablesHint} {...bind("tables")} />
      {job?.status === "running" && <BackupProgress job={job} />}
    </Dialog>
  );
}

interface DryRun {
  tables: { name: string; status: string }[];
  warnings: string[];
  preview: Preview;
}

function RestoreTables({ backup: { backup_id, location }, onClose }: DialogProps & { backup: Backup }) {
  const [fields, bind] = useFields({ mode: "fail_if_exists", tables: "" });
  const json = { backup_id, location, table_names: tablesOf(fields.tables), restore_mode: fields.mode };
  // A dry run reads the whole backup, so it runs only on request.
  const [checked, setChecked] = useState<DryRun & { of: string }>();
  const dryRun = checked?.of === JSON.stringify(json) ? checked : undefined;
  const skipsProgramKeys = dryRun?.preview.reasons.leased || dryRun?.preview.reasons.program_state;
  const post = (dry_run: boolean) => request<DryRun>("POST", "/api/v1/restore", { json: { ...json, dry_run }, signal: unlimited() });
  const check = async () => {
    const result = await post(true).catch((error) => Promise.reject(new Error(error.message))); // it cannot have changed anything
    setChecked({ ...result, of: JSON.stringify(json) });
    return "keep open";
  };
  return (
    <Dialog
      title={`Restore ${backup_id}?`}
      action={dryRun ? "Restore" : "Preview"}
      destructive={!!dryRun}
      wide
      confirmation={dryRun && "restore"}
      command={useCommands().holdfast("backup", "restore", ...backupFlags(backup_id, location, json.table_names), "--mode", fields.mode)}
      onSubmit={!dryRun ? check : dryRun.preview.obstacle ? undefined : () => post(false)}
      onClose={onClose}
    >
      <Field label="Tables" hint={tablesHint} {...bind("tables")} />
      <Select
        label="If a table already exists"
        options={[
          ["fail_if_exists", "Restore nothing"],
          ["skip_if_exists", "Skip that table"],
          ["overwrite", "Replace all of its keys"],
        ]}
        {...bind("mode")}
      />
      {dryRun && (
        <>
          <Warnings
            warnings={[...dryRun.warnings, ...dryRun.tables.filter((t) => t.status === "skipped").map((t) => `table ${t.name} exists, and is skipped`)]}
          />
          <Plan
            preview={dryRun.preview}
            insist={skipsProgramKeys ? 'To write them anyway, select only their tables, and choose "Replace all of its keys".' : undefined}
          />
        </>
      )}
    </Dialog>
  );
}
