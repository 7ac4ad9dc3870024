// Users, roles and tokens.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { callV3, request } from "./api";
import { display, encode, prefixEnd } from "./bytes";
import { apiFlags } from "./commands";
import {
  Badge,
  Card,
  Command,
  Dialog,
  DialogButton,
  type DialogProps,
  Failure,
  Field,
  Icon,
  Notice,
  Select,
  Table,
  Time,
  useCommands,
  useFields,
} from "./controls";
import { useLoad } from "./hooks";
import { useOverview } from "./overview";
import { type SpaceName, spaces } from "./spaces";

interface User {
  user: string;
  roles?: { role: string }[];
}

interface Token {
  id: string;
  role: string;
  expires?: string;
  creator?: string;
}

type Access = "read" | "write" | "readwrite";

/** A permission of either key space. Its path is a key, or a prefix followed by "*". */
interface Grant {
  space: SpaceName;
  path: string;
  access: Access;
  /** The keys of an existing v3 permission, in base64. Not every range has a path. */
  range?: { key: string; range_end?: string };
}

interface Role {
  name: string;
  grants: Grant[];
}

const accessLabels: Record<Access, string> = { read: "read", write: "write", readwrite: "read and write" };

/** Returns the text for a user or role. HTML would hide the difference between names such as "app" and "app ". */
const shown = (name: string): string => display(encode(name)).replace(/^ | $| (?= )/g, "\\x20");

/** Returns the arguments of a command for names, which may begin with a dash. */
const operands = (...names: string[]): string[] => (names.some((name) => name.startsWith("-")) ? ["--", ...names] : names);

async function loadRoles(signal: AbortSignal): Promise<Role[]> {
  type V2Role = { role: string; permissions: { kv: { read: string[] | null; write: string[] | null } } };
  type V3Permission = { permType?: string; key: string; range_end?: string };
  const { roles } = await request<{ roles: V2Role[] }>("GET", "/v2/auth/roles", { signal });
  const withGrants = async ({ role, permissions: { kv } }: V2Role): Promise<Role> => {
    const [read, write] = [kv.read ?? [], kv.write ?? []];
    const v2 = [...new Set([...read, ...write])].map((path): Grant => ({
      space: "v2",
      path,
      access: !write.includes(path) ? "read" : read.includes(path) ? "readwrite" : "write",
    }));
    if (role === "root") return { name: role, grants: [] };
    const { perm = [] } = await callV3<{ perm?: V3Permission[] }>("/auth/role/get", { role }, signal);
    const v3 = perm.map(({ permType = "READ", ...range }): Grant => {
      const target = spaces.v3.targetOf({ ...range, read: true, write: true });
      const path = target
        ? display(target.key) + (target.prefix ? "*" : target.key.endsWith("*") ? " (exact key)" : "")
        : `[${display(atob(range.key))}, ${display(atob(range.range_end!))})`;
      return { space: "v3", path, access: permType.toLowerCase() as Access, range };
    });
    return { name: role, grants: [...v2, ...v3] };
  };
  return Promise.all(roles.map(withGrants));
}

function changeGrant(verb: "grant" | "revoke", role: string, { space, path, access, range }: Grant) {
  if (space === "v2") {
    const kv = { read: access === "write" ? [] : [path], write: access === "read" ? [] : [path] };
    return request("PUT", "/v2/auth/roles", { json: { role, [verb]: { kv } } }); // a path cannot express every name
  }
  if (verb === "revoke") return callV3("/auth/role/revoke", { role, ...range });
  const key = encode(path.replace(/\*$/, ""));
  const keys = path.endsWith("*") ? { key: btoa(key || "\0"), range_end: btoa(prefixEnd(key)) } : { key: btoa(key) };
  return callV3("/auth/role/grant", { name: role, perm: { permType: access.toUpperCase(), ...keys } });
}

function useGrantCommand(verb: "grant" | "revoke", role: string, { space, path, access, range }: Grant) {
  const { holdfast, etcdctl } = useCommands();
  // A path cannot express every range, or a key that contains "*" or unusual bytes.
  const target = range && spaces.v3.targetOf({ ...range, read: true, write: true });
  const flags = ["--path", path || "KEY", `--${access}`];
  return range && (!target || /[^!-~]|[*\\]/.test(target.key))
    ? etcdctl("v3", "role", "revoke-permission", ...operands(encode(role), atob(range.key), ...(range.range_end ? [atob(range.range_end)] : [])))
    : holdfast(...apiFlags(space), "role", verb, ...(role.startsWith("-") ? [...flags, "--", role] : [role, ...flags]));
}

export function AccessSection() {
  const { data, error } = useLoad(
    (signal) =>
      Promise.all([
        request<{ users: User[] | null }>("GET", "/v2/auth/users", { signal }),
        loadRoles(signal),
        request<{ tokens: Token[] }>("GET", "/v2/auth/tokens", { signal }),
      ]),
    [],
  );
  if (!data) return <Failure error={error} />;
  const [{ users }, roles, { tokens }] = data;
  return (
    <>
      <Failure error={error} />
      <Authentication hasRoot={!!users?.some(({ user }) => user === "root")} />
      <Users users={users ?? []} roles={roles} />
      <Roles roles={roles} />
      <Tokens tokens={tokens} roles={roles} />
    </>
  );
}

interface ConfirmProps {
  /** The label of both buttons. */
  action: string;
  title: string;
  /** The arguments of the equivalent holdfast command. */
  words: string[];
  run: () => Promise<unknown>;
  children: ComponentChildren;
}

/** A button that runs a destructive action after a confirmation. */
function Confirm({ action, title, words, run, children }: ConfirmProps) {
  const command = useCommands().holdfast(...words);
  const dialog = (props: DialogProps) => (
    <Dialog {...props} title={`${title}?`} action={action} destructive command={command} onSubmit={run}>
      <p>{children}</p>
    </Dialog>
  );
  return (
    <DialogButton class="caution" label={title} dialog={dialog}>
      {action}
    </DialogButton>
  );
}

function Authentication({ hasRoot }: { hasRoot: boolean }) {
  const { auth_enabled, guest_access: guests } = useOverview().caller;
  const { etcdctl } = useCommands();
  const enable = (props: DialogProps) => (
    <Dialog
      {...props}
      title="Enable authentication?"
      action="Enable"
      destructive
      command={etcdctl("v3", "auth", "enable")}
      onSubmit={async () => {
        await callV3("/auth/user/grant", { user: "root", role: "root" });
        await callV3("/auth/enable");
      }}
    >
      <p>Clients without credentials lose access, except to the v2 keys that a role named guest allows. You will need to log in.</p>
    </Dialog>
  );
  const actions = auth_enabled ? (
    <Confirm action="Disable" title="Disable authentication" words={["auth", "disable"]} run={() => request("DELETE", "/v2/auth/enable")}>
      Anyone who can reach the client port will be able to read and change everything.
    </Confirm>
  ) : (
    hasRoot && (
      <DialogButton class="primary" dialog={enable}>
        Enable authentication
      </DialogButton>
    )
  );
  return (
    <Card title="Authentication" actions={actions}>
      <p>
        <Badge tone={auth_enabled ? "good" : "warning"}>{auth_enabled ? "Enabled" : "Disabled"}</Badge>{" "}
        {auth_enabled
          ? "Requests are checked against the roles below."
          : `Anyone who can reach the client port has full access.${hasRoot ? "" : " To enable authentication, first add a user named root."}`}
      </p>
      {guests && (guests.read !== "none" || guests.write !== "none") && (
        <Notice tone="warning">Clients without credentials can access v2 keys. To prevent this, remove the guest role.</Notice>
      )}
    </Card>
  );
}

function Users({ users, roles }: { users: User[]; roles: Role[] }) {
  const rows = users.map((user) => ({
    key: user.user,
    cells: [
      <strong>{shown(user.user)}</strong>,
      <div class="chips">{user.roles?.map(({ role }) => <Badge>{shown(role)}</Badge>) ?? <span class="muted">None</span>}</div>,
      <>
        <DialogButton label={`Edit user ${shown(user.user)}`} dialog={(props) => <EditUser {...props} user={user} roles={roles} />}>
          Edit
        </DialogButton>
        <Confirm
          action="Remove"
          title={`Remove user ${shown(user.user)}`}
          words={["user", "remove", ...operands(user.user)]}
          run={() => callV3("/auth/user/delete", { name: user.user })}
        >
          The user loses access immediately, and the tokens that the user created are revoked.
        </Confirm>
      </>,
    ],
  }));
  const add = <DialogButton dialog={(props) => <EditUser {...props} roles={roles} />}>Add user</DialogButton>;
  return (
    <Card title="Users" actions={add}>
      {rows.length > 0 ? <Table columns={["Name", "Roles", ""]} rows={rows} /> : <p class="muted">There are no users yet.</p>}
    </Card>
  );
}

function EditUser({ user, roles, onClose }: DialogProps & { user?: User; roles: Role[] }) {
  const { holdfast, etcdctl } = useCommands();
  const [{ name, password, repeated }, bind] = useFields({ name: user?.user ?? "", password: "", repeated: "" });
  const before = user?.roles?.map(({ role }) => role) ?? [];
  const [chosen, setChosen] = useState(before);
  const [added, setAdded] = useState<string>(); // in case granting the roles fails
  const [grant, revoke] = [chosen.filter((role) => !before.includes(role)), before.filter((role) => !chosen.includes(role))];
  const save = async () => {
    if (password !== repeated) throw new Error("The passwords do not match.");
    // A v2 PUT would change the password of an existing user instead of failing.
    if (!user && added !== name) await callV3("/auth/user/add", { name, password });
    setAdded(name);
    const json = { user: name, password: user && password, grant, revoke };
    if (json.password || grant.length + revoke.length > 0) await request("PUT", "/v2/auth/users", { json });
  };
  const roleCommand = (verb: string, role: string) => holdfast("user", verb, ...operands(name || "USER", role));
  // "user add" would take the text after a colon for the password.
  const addsWithEtcdctl = !user && name.includes(":");
  const commands = [
    addsWithEtcdctl && etcdctl("v3", "user", "add", "--no-password", ...operands(encode(name))),
    (!user || password) && holdfast("user", user || addsWithEtcdctl ? "passwd" : "add", ...operands(name || "USER")),
    ...grant.map((role) => roleCommand("grant", role)),
    ...revoke.map((role) => roleCommand("revoke", role)),
  ];
  const secret = { type: "password", autocomplete: "new-password", required: !user } as const;
  return (
    <Dialog
      title={user ? `Edit user ${shown(name)}` : "Add a user"}
      action={user ? "Save" : "Add user"}
      command={commands.filter(Boolean).join("\n")}
      onSubmit={save}
      onClose={onClose}
    >
      {!user && <Field label="Name" required {...bind("name")} />}
      <Field label="Password" hint={user && "Leave it empty to keep the current password."} {...secret} {...bind("password")} />
      <Field label="Repeat the password" {...secret} {...bind("repeated")} />
      <fieldset>
        <legend>Roles</legend>
        {roles.map(({ name: role }) => {
          const fixed = role === "root" && name === "root";
          const toggle = () => setChosen(chosen.includes(role) ? chosen.filter((other) => other !== role) : [...chosen, role]);
          return (
            <label key={role}>
              <input type="checkbox" checked={fixed || chosen.includes(role)} disabled={fixed} onChange={toggle} /> {shown(role)}
            </label>
          );
        })}
      </fieldset>
    </Dialog>
  );
}

function Roles({ roles }: { roles: Role[] }) {
  const rows = roles.map(({ name, grants }) => ({
    key: name,
    cells:
      name === "root"
        ? [<strong>root</strong>, <span class="muted">Full access (built in)</span>, null]
        : [
            <strong>{shown(name)}</strong>,
            <div class="chips">
              {grants.length === 0 && <span class="muted">None</span>}
              {grants.map((grant) => (
                <GrantChip key={grant.space + grant.path} role={name} grant={grant} />
              ))}
            </div>,
            <>
              <DialogButton label={`Grant a permission to ${shown(name)}`} dialog={(props) => <AddGrant {...props} role={name} />}>
                Grant
              </DialogButton>
              <Confirm
                action="Remove"
                title={`Remove role ${shown(name)}`}
                words={["role", "remove", ...operands(name)]}
                run={() => callV3("/auth/role/delete", { role: name })}
              >
                All users lose this role, and its tokens are revoked.
              </Confirm>
            </>,
          ],
  }));
  return (
    <Card title="Roles" actions={<DialogButton dialog={(props) => <AddRole {...props} />}>Add role</DialogButton>}>
      <Table columns={["Name", "Permissions", ""]} rows={rows} />
    </Card>
  );
}

function GrantChip({ role, grant }: { role: string; grant: Grant }) {
  const command = useGrantCommand("revoke", role, grant);
  const dialog = (props: DialogProps) => (
    <Dialog {...props} title="Revoke this permission?" action="Revoke" destructive command={command} onSubmit={() => changeGrant("revoke", role, grant)}>
      <p>
        The role {shown(role)} will no longer allow clients to {accessLabels[grant.access]} the {grant.space} keys <code>{grant.path}</code>.
      </p>
    </Dialog>
  );
  return (
    <div class="chip">
      {grant.space} <code>{grant.path}</code> {accessLabels[grant.access]}
      <DialogButton class="quiet" label={`Revoke ${grant.space} ${grant.path} from ${shown(role)}`} dialog={dialog}>
        <Icon name="close" />
      </DialogButton>
    </div>
  );
}

function AddRole({ onClose }: DialogProps) {
  const [{ name }, bind] = useFields({ name: "" });
  const command = useCommands().holdfast("role", "add", ...operands(name || "ROLE"));
  return (
    <Dialog title="Add a role" action="Add role" command={command} onSubmit={() => callV3("/auth/role/add", { name })} onClose={onClose}>
      <Field label="Name" required {...bind("name")} />
    </Dialog>
  );
}

function AddGrant({ role, onClose }: DialogProps & { role: string }) {
  const [fields, bind] = useFields({ space: "v2", path: "", access: "read" });
  const grant = fields as Grant;
  const command = useGrantCommand("grant", role, grant);
  return (
    <Dialog
      title={`Grant a permission to ${shown(role)}`}
      action="Grant"
      command={command}
      onSubmit={() => changeGrant("grant", role, grant)}
      onClose={onClose}
    >
      <Select
        label="Key space"
        options={[
          ["v2", "v2"],
          ["v3", "v3"],
        ]}
        {...bind("space")}
      />
      <Field label="Keys" required hint={`A key, or a prefix followed by *, such as ${spaces[grant.space].root}app/*.`} {...bind("path")} />
      <Select
        label="Access"
        options={[
          ["read", "Read"],
          ["write", "Write"],
          ["readwrite", "Read and write"],
        ]}
        {...bind("access")}
      />
    </Dialog>
  );
}

function Tokens({ tokens, roles }: { tokens: Token[]; roles: Role[] }) {
  const rows = tokens.map(({ id, role, expires, creator }) => ({
    key: id,
    cells: [
      <code>{id}</code>,
      <Badge>{shown(role)}</Badge>,
      expires ? <Time at={expires} /> : "Never",
      creator ? shown(creator) : "–",
      <Confirm
        action="Revoke"
        title={`Revoke token ${id}`}
        words={["token", "revoke", id]}
        run={() => request("DELETE", `/v2/auth/tokens/${encodeURIComponent(id)}`)}
      >
        Clients that use this token lose access immediately.
      </Confirm>,
    ],
  }));
  return (
    <Card title="Tokens" actions={<DialogButton dialog={(props) => <CreateToken {...props} roles={roles} />}>Create token</DialogButton>}>
      {rows.length > 0 ? (
        <Table columns={["ID", "Role", "Expires", "Created by", ""]} rows={rows} />
      ) : (
        <p class="muted">There are no tokens yet. A token gives a program the permissions of one role.</p>
      )}
    </Card>
  );
}

function CreateToken({ roles, onClose }: DialogProps & { roles: Role[] }) {
  const [{ role, days }, bind] = useFields({ role: roles.find(({ name }) => name !== "root")?.name ?? "root", days: "30" });
  const [secret, setSecret] = useState("");
  const command = useCommands().holdfast(
    "token",
    "create",
    ...(role.startsWith("-") ? [`--role=${role}`] : ["--role", role]),
    ...(days ? ["--ttl", `${days}d`] : []),
  );
  const create = async () => {
    setSecret((await request<{ token: string }>("POST", "/v2/auth/tokens", { json: { role, ttl: Number(days) * 86400 } })).token);
    return "keep open";
  };
  return secret ? (
    <Dialog title="Token created" onClose={onClose}>
      <p>Copy the token now. It cannot be shown again.</p>
      <Command text={secret} label="Copy token" />
    </Dialog>
  ) : (
    <Dialog title="Create a token" action="Create token" command={command} onSubmit={create} onClose={onClose}>
      <Select label="Role" options={roles.map(({ name }) => [name, shown(name)])} {...bind("role")} />
      <Field label="Lifetime in days" inputMode="numeric" pattern="[1-9][0-9]{0,3}" hint="Leave it empty for a token that never expires." {...bind("days")} />
    </Dialog>
  );
}
