// The Cluster page: health, members, charts and recent events.
import type { ComponentChildren } from "preact";
import { request } from "./api";
import { Charts } from "./charts";
import type { Commands } from "./commands";
import { Badge, Card, Command, Icon, Progress, Table, Time, type Tone, useCommands } from "./controls";
import { formatCount, formatDuration, formatSize, plural, sentence } from "./format";
import { useLoad } from "./hooks";
import { type Member, nameOf, type Overview, useOverview } from "./overview";
import { isOutage, Timeline, useClusterEvents } from "./timeline";

export const healthTones: Record<Overview["health"], Tone> = { healthy: "good", degraded: "warning", unhealthy: "bad", error: "bad", unknown: "neutral" };

const headlines: Record<Overview["health"], string> = {
  healthy: "The cluster is healthy",
  degraded: "The cluster is serving requests, but needs attention",
  unhealthy: "The cluster has no leader",
  error: "The members' data has diverged",
  unknown: "The health of the cluster is unknown",
};

type Step = [advice: string, command?: string];

/** What to do about each cause that package node/health reports. The first match applies. */
const remedies: [cause: RegExp, steps: (match: string[], commands: Commands) => Step[]][] = [
  [
    /^member (\S+) .* has not responded/,
    ([, name], { holdfast }) => [
      [`Start ${name} on its host, and check its network.`, "systemctl restart holdfast"],
      ["If it is permanently lost, remove it and then add a replacement.", holdfast("member", "remove", name)],
    ],
  ],
  [
    /^no leader for .* no response from|^the leader, /,
    () => [
      ["Writes fail until a majority is reachable. Start the failed members on their hosts.", "systemctl restart holdfast"],
      ["If a majority is permanently lost, stop all members and recover from one. See docs/guides/disaster.md.", "holdfast recover --data-dir DIRECTORY"],
    ],
  ],
  [/^the clock of /, () => [["Check the time synchronization on each host.", "timedatectl"]]],
  [/^no leader for/, () => [["An election is in progress. If it takes more than a few seconds, read the log.", "journalctl -u holdfast -e"]]],
  [/^member (\S+) .* lagging/, ([, name]) => [[`Look for slow disk syncs in the log of ${name}.`, "journalctl -u holdfast -e"]]],
  [
    /of its quota/,
    (_, { holdfast }) => [
      ["Find the largest keys.", holdfast("du")],
      ["See what limits the quota, and how to raise it.", holdfast("quota", "get")],
    ],
  ],
  [
    /^member (\S+) .*has enough .*; increase its (memory|disk size)/,
    ([, name, resource]) => [[`Increase the ${resource} of ${name}, and restart it.`, "systemctl restart holdfast"]],
  ],
  [/certificate .*\("(.*?)"\) expire/, ([, name], { holdfast }) => [["Renew the certificate in the CA's directory.", holdfast("cert", "renew", name)]]],
  [/restore is waiting/, (_, { holdfast }) => [["Start that member, or cancel the restore.", holdfast("backup", "restore", "--cancel")]]],
  [/restore is in progress|has not caught up/, (_, { holdfast }) => [["Wait until it finishes.", holdfast("status", "--wait")]]],
  [
    /cannot continue the backup/,
    (_, { holdfast }) => [["Compare the members' keys and credentials for the backup. See docs/guides/backup.md.", holdfast("snapshot", "list")]],
  ],
  [/snapshot/, (_, { holdfast }) => [["Fix the snapshot location, and save a snapshot in the meantime.", holdfast("snapshot", "save", "store.snap")]]],
  [/./, () => [["Read the member's log, and see docs/guides/troubleshooting.md.", "journalctl -u holdfast -e"]]],
];

function Health() {
  const { health, causes, members, recent_outages = [] } = useOverview();
  const commands = useCommands();
  const voters = members.filter((m) => m.voter);
  const spare = voters.filter((m) => m.state !== "failed").length - Math.floor(voters.length / 2) - 1;
  const steps = (cause: string) => {
    const [pattern, steps] = remedies.find(([pattern]) => pattern.test(cause))!;
    return steps(pattern.exec(cause)!, commands);
  };
  return (
    <section class={`card health ${healthTones[health]}`}>
      <span class="symbol">
        <Icon name={health === "healthy" ? "check" : "alert"} />
      </span>
      <div>
        <h1 aria-live="polite">{headlines[health]}</h1>
        {health === "degraded" && spare === 0 && voters.some((m) => m.state === "failed") && <strong>One more failure will stop all writes.</strong>}
        {health === "healthy" ? (
          <p class="muted">
            {causes.map(sentence).join(" ")}{" "}
            {spare > 0 ? `The cluster can tolerate the failure of ${plural(spare, "member")}.` : "A cluster needs three members to tolerate a failure."}
          </p>
        ) : (
          causes.map((cause) => (
            <div class="cause">
              <p>{sentence(cause)}</p>
              {steps(cause).map(([advice, command]) => (
                <div class="step">
                  <span class="muted">{advice}</span>
                  {command && <Command text={command} />}
                </div>
              ))}
            </div>
          ))
        )}
        {health === "unknown" && causes.length === 0 && <p class="muted">The other members may still be serving requests.</p>}
        {recent_outages.length > 0 && (
          <div class="outages">
            <Badge tone="warning">In the last hour</Badge>
            <div>
              {recent_outages.map((outage) => (
                <p>{sentence(outage)}</p>
              ))}
            </div>
          </div>
        )}
      </div>
    </section>
  );
}

const Figure = ({ label, value, children }: { label: string; value: ComponentChildren; children: ComponentChildren }) => (
  <div class="card figure">
    <h2>{label}</h2>
    <strong>{value}</strong>
    <div class="muted">{children}</div>
  </div>
);

/** Shows the certificate that expires first on any reachable member. */
function CertificateExpiry({ nodes }: { nodes?: Node[] }) {
  const certificates = nodes?.flatMap(({ name, certificate }) => (certificate ? [{ ...certificate, member: name }] : []));
  const first = certificates?.toSorted((a, b) => Date.parse(a.expires) - Date.parse(b.expires))[0];
  return (
    <Figure label="Certificate expiry" value={first ? <Time at={first.expires} /> : nodes ? "No TLS" : "–"}>
      {first ? `Certificate “${first.name}” on ${first.member}` : nodes && "Connections are not encrypted"}
    </Figure>
  );
}

function Figures({ nodes }: { nodes?: Node[] }) {
  const { caller, ...overview } = useOverview();
  const store = overview.store!;
  const backups = [
    ["Newest change in the continuous backup", store.recoverable_until],
    ["Scheduled snapshot", store.last_snapshot],
    ["Table backup", store.last_backup],
  ];
  const [kind, lastBackup] = backups.filter(([, at]) => at).sort(([, a], [, b]) => Date.parse(b!) - Date.parse(a!))[0] ?? [];
  const percent = Math.floor((100 * store.size_bytes) / (store.quota_bytes || Infinity));
  return (
    <div class="figures">
      <Figure label="Storage" value={formatSize(store.size_bytes)}>
        <Progress label="Quota use" done={store.size_bytes} total={store.quota_bytes} />
        {percent || "Under 1"}% of the {formatSize(store.quota_bytes)} quota
      </Figure>
      <Figure label="Keys and directories" value={formatCount(store.v2_keys + store.v3_keys)}>
        <a href="#/keys/v2">{formatCount(store.v2_keys)} in v2</a> · <a href="#/keys/v3">{formatCount(store.v3_keys)} in v3</a> ·{" "}
        {plural(store.leases, "lease")}
      </Figure>
      {store.backup_end_unknown ? (
        <Figure label="Last backup" value="Unknown">
          Only a working leader reports this. {caller.root && <a href="#/operations/backups">List the backup</a>}
        </Figure>
      ) : (
        <Figure label="Last backup" value={lastBackup ? <Time at={lastBackup} /> : "None"}>
          {kind ?? (caller.root ? <a href="#/operations/backups">Create a backup</a> : "No backup has been recorded")}
        </Figure>
      )}
      <CertificateExpiry nodes={nodes} />
    </div>
  );
}

export const MemberName = ({ member }: { member: Member }) => (
  <>
    <strong>{nameOf(member)}</strong>
    <small>{member.peer_urls.join(", ").replace(/https?:\/\//g, "")}</small>
  </>
);

export const MemberRole = ({ member }: { member: Member }) =>
  member.leader ? <Badge tone="accent">Leader</Badge> : <>{!member.voter ? "Learner" : ["unknown", "failed"].includes(member.state) ? "Voter" : "Follower"}</>;

export function MemberState({ member }: { member: Member }) {
  const states = { alive: ["good", "Up"], lagging: ["warning", "Lagging"], failed: ["bad", "Unreachable"], unknown: ["neutral", "Unknown"] } as const;
  const [tone, text] = member.name ? states[member.state] : ["neutral", "Not started"];
  return <span class={`state ${tone}`}>{text}</span>;
}

interface Node {
  id: string;
  name: string;
  role: string;
  address: string;
  status: string;
  version: string;
  certificate?: { name: string; expires: string };
}

function Members({ nodes }: { nodes?: Node[] }) {
  const { members, health } = useOverview();
  const agents = nodes?.filter((node) => node.role !== "server") ?? [];
  const contact = (ms: number) => (ms < 1000 ? `${ms} ms ago` : `${formatDuration(ms)} ago`);
  const rows = members.map((member) => {
    const { id, leader, replication } = member;
    const cells = [
      <MemberName member={member} />,
      <MemberRole member={member} />,
      <MemberState member={member} />,
      replication?.term ?? "–",
      replication && !leader ? `${formatCount(replication.lag)} ${replication.lag === 1 ? "entry" : "entries"}` : "–",
      replication && !leader ? contact(replication.last_contact_ms) : "–",
      nodes?.find((node) => node.id === id)?.version || "–",
    ];
    return { key: id, cells };
  });
  return (
    <Card title="Members">
      <Table columns={["Name", "Role", "State", "Term", "Lag", "Last contact", "Version"]} rows={rows} />
      {agents.length > 0 && health !== "unknown" && <p class="muted">Client agents: {agents.map((node) => `${node.name} (${node.status})`).join(", ")}</p>}
    </Card>
  );
}

export function ClusterPage() {
  const events = useClusterEvents();
  const { data } = useLoad((signal) => request<{ nodes: Node[] }>("GET", "/v1/overview/nodes", { signal }), [], 10_000);
  return (
    <>
      <Health />
      <Figures nodes={data?.nodes} />
      <div class="columns">
        <Members nodes={data?.nodes} />
        <Timeline events={events} />
      </div>
      <Charts outages={events.filter(isOutage)} />
    </>
  );
}
