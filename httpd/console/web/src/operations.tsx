// The Operations page, and its Members section.
import { useState } from "preact/hooks";
import { AccessSection } from "./access";
import { request } from "./api";
import { BackupsSection } from "./backups";
import { MemberName, MemberRole, MemberState } from "./cluster";
import { commandsFor } from "./commands";
import { Card, Command, Dialog, DialogButton, type DialogProps, Empty, Field, Notice, Table, useCommands, useFields } from "./controls";
import type { Route } from "./hooks";
import { type Member, nameOf, useOverview } from "./overview";

const sections = [
  { name: "backups", title: "Backups", Section: BackupsSection },
  { name: "members", title: "Members", Section: MembersSection },
  { name: "access", title: "Access control", Section: AccessSection },
];

export function OperationsPage({ route }: { route: Route }) {
  const { caller } = useOverview();
  const current = sections.find(({ name }) => name === route.path[1]) ?? sections[0];
  return (
    <>
      <h1 class="hidden">Operations</h1>
      {caller.root ? (
        <>
          <nav class="tabs" aria-label="Operations">
            {sections.map(({ name, title }) => (
              <a href={`#/operations/${name}`} aria-current={name === current.name ? "page" : undefined}>
                {title}
              </a>
            ))}
          </nav>
          <current.Section />
        </>
      ) : (
        <div class="card">
          <Empty title="Operations require the root role">
            <p>Log in as another user, or ask an administrator to grant you the role:</p>
            <Command
              text={commandsFor({ ...caller, name: "root" }).holdfast(
                "user",
                "grant",
                caller.name.startsWith("token ") ? "USER" : caller.name,
                "--roles",
                "root",
              )}
            />
          </Empty>
        </div>
      )}
    </>
  );
}

function MembersSection() {
  const { members } = useOverview();
  const rows = members.map((member) => ({
    key: member.id,
    cells: [
      <MemberName member={member} />,
      <MemberRole member={member} />,
      <MemberState member={member} />,
      <code>{member.id}</code>,
      <>
        {member.voter && !member.leader && member.state === "alive" && (
          <DialogButton label={`Make leader: ${nameOf(member)}`} dialog={(props) => <TransferLeadership {...props} member={member} />}>
            Make leader
          </DialogButton>
        )}
        {members.length > 1 && (
          <DialogButton class="caution" label={`Remove ${nameOf(member)}`} dialog={(props) => <RemoveMember {...props} member={member} />}>
            Remove
          </DialogButton>
        )}
      </>,
    ],
  }));
  const add = (
    <DialogButton class="primary" dialog={(props) => <AddMember {...props} />}>
      Add member
    </DialogButton>
  );
  return (
    <Card title="Members" actions={add}>
      <p class="muted">A new member starts as a learner, and becomes a voter once it has caught up. Use an odd number of voters.</p>
      <Table columns={["Name", "Role", "State", "ID", ""]} rows={rows} />
    </Card>
  );
}

const TransferLeadership = ({ member, onClose }: DialogProps & { member: Member }) => (
  <Dialog
    title={`Make ${nameOf(member)} the leader?`}
    action="Transfer leadership"
    command={useCommands().holdfast("member", "transfer-leader", nameOf(member))}
    onSubmit={() => request("POST", `/v1/operator/raft/transfer-leader?id=${member.id}`)}
    onClose={onClose}
  >
    <p>Writes pause briefly during the transfer.</p>
  </Dialog>
);

function RemoveMember({ member, onClose }: DialogProps & { member: Member }) {
  const { members, name } = useOverview();
  const remaining = members.filter((m) => m.voter && m.id !== member.id);
  const failed = remaining.filter((m) => m.state === "failed");
  if (2 * failed.length >= remaining.length) {
    return (
      <Dialog title={`${nameOf(member)} cannot be removed now`} onClose={onClose}>
        <p>The remaining members would not have a quorum. First start or remove {failed.map(nameOf).join(" and ") || "the learners"}.</p>
      </Dialog>
    );
  }
  return (
    <Dialog
      title={`Remove ${nameOf(member)} from the cluster?`}
      action="Remove member"
      destructive
      command={useCommands().holdfast("member", "remove", nameOf(member))}
      onSubmit={() => request("DELETE", `/v2/members/${member.id}`)}
      onClose={onClose}
    >
      <p>The member stops, and cannot rejoin with its current data directory.</p>
      {member.voter && remaining.length < 3 && <Notice tone="warning">With fewer than three voters, the cluster cannot tolerate a failure.</Notice>}
      {member.name === name && <Notice tone="warning">This member serves the console, so this page will lose its connection.</Notice>}
    </Dialog>
  );
}

function AddMember({ onClose }: DialogProps) {
  const { members } = useOverview();
  const { holdfast } = useCommands();
  const [{ name, url }, bind] = useFields({ name: "", url: "" });
  const [added, setAdded] = useState(false);
  const add = async () => {
    await request("POST", "/v2/members", { json: { peerURLs: [url] } });
    setAdded(true);
    return "keep open";
  };
  if (added) {
    const others = members.flatMap((m) => (m.name && m.name !== name ? m.peer_urls.map((url) => `${m.name}=${url}`) : []));
    const settings = {
      name,
      "initial-cluster": [...others, `${name}=${url}`].join(","),
      "initial-cluster-state": "existing",
      "initial-advertise-peer-urls": url,
    };
    const lines = Object.entries(settings).map(([name, value]) => `${name}: ${JSON.stringify(value)}`);
    return (
      <Dialog title={`Start ${name}`} wide onClose={onClose}>
        <p>The member was added. Put these settings in its configuration file, along with its listen addresses, and start it.</p>
        <Command text={lines.join("\n")} label="Copy settings" />
        <p class="muted">
          If the new node runs with <code>--server</code>, start it with its usual configuration instead.
        </p>
      </Dialog>
    );
  }
  return (
    <Dialog title="Add a member" action="Add member" command={holdfast("member", "add", name || "NAME", url || "URL")} onSubmit={add} onClose={onClose}>
      <Field label="Name" required {...bind("name")} />
      <Field label="Peer URL" type="url" required placeholder="http://10.0.0.4:2380" hint="The address at which the other members reach it." {...bind("url")} />
    </Dialog>
  );
}
