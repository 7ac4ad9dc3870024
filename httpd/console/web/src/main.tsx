// The frame of the console: navigation, login, and the states in which a page cannot be shown.
import { render } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { APIError, callV3, request, setToken } from "./api";
import { ClientsPage } from "./clients";
import { ClusterPage, healthTones } from "./cluster";
import { Badge, Choice, Command, Empty, Field, Notice, useCommands, useFields, Warnings } from "./controls";
import { formatZonedClock, sentence } from "./format";
import { HistoryPage } from "./history";
import { reloadAll, useAction, useLoad, useRoute } from "./hooks";
import { KeysPage } from "./keys";
import { LocksPage } from "./leases";
import { OperationsPage } from "./operations";
import { clockSkewOf, nameOf, type Overview, OverviewContext, withoutHealth } from "./overview";

const pages = { cluster: "Cluster", keys: "Keys", history: "History", locks: "Locks", clients: "Clients", operations: "Operations" };

const Brand = () => (
  <span class="brand">
    <img src="icon.svg" alt="" width="26" height="26" />
    Holdfast
  </span>
);

function Console({ onLogout }: { onLogout: () => void }) {
  const { data: overview, error } = useLoad((signal) => request<Overview>("GET", "/v1/overview", { signal }), [], 1000);
  const route = useRoute();
  const page = Object.hasOwn(pages, route.path[0]) ? (route.path[0] as keyof typeof pages) : "cluster";
  useEffect(() => void (document.title = [pages[page], overview?.name, "Holdfast"].filter(Boolean).join(" · ")), [page, overview?.name]);

  const needsLogin = error instanceof APIError && error.status === 401;
  if (!overview) return needsLogin ? <Login /> : error ? <Unavailable error={error} /> : null;
  // The page stays mounted during a new login, so that an unsaved value is not lost. Its key discards it if the user differs.
  return (
    <OverviewContext.Provider value={error ? withoutHealth(overview) : overview}>
      {needsLogin && <Login again />}
      <div hidden={needsLogin}>
        <header class="top">
          <Brand />
          <nav aria-label="Main">
            {Object.entries(pages).map(([name, title]) => (
              <a href={`#/${name}`} aria-current={name === page ? "page" : undefined}>
                {title}
              </a>
            ))}
          </nav>
          <div class="session">
            <span class="muted node">
              <span>{error ? `Last seen at ${formatZonedClock(Date.parse(overview.time))}:` : "Connected to"}</span> {overview.name}
            </span>
            {error ? (
              <Badge tone="bad">Disconnected</Badge>
            ) : (
              <Badge tone={healthTones[overview.health]}>{overview.store ? sentence(overview.health).slice(0, -1) : "Not joined"}</Badge>
            )}
            {overview.caller.auth_enabled ? (
              <button class="quiet" onClick={onLogout}>
                Log out {overview.caller.name}
              </button>
            ) : (
              overview.store && <Badge tone="warning">Authentication is off</Badge>
            )}
          </div>
        </header>
        <main key={overview.caller.name} class={error ? "stale" : ""}>
          {error && <Disconnected overview={overview} error={error} />}
          {!error && overview.health === "unhealthy" && page !== "cluster" && (
            <Notice tone="bad">
              <strong>The cluster has no leader.</strong> Changes fail, and the data shown may be out of date. <a href="#/cluster">See what to do</a>.
            </Notice>
          )}
          {!error && (page === "history" || page === "locks") && <Warnings warnings={clockSkewOf(overview)} />}
          {!overview.store ? (
            <Idle />
          ) : page === "keys" ? (
            <KeysPage route={route} />
          ) : page === "history" ? (
            <HistoryPage />
          ) : page === "clients" ? (
            <ClientsPage route={route} />
          ) : page === "locks" ? (
            <LocksPage route={route} />
          ) : page === "operations" ? (
            <OperationsPage route={route} />
          ) : (
            <ClusterPage />
          )}
        </main>
      </div>
    </OverviewContext.Provider>
  );
}

function Disconnected({ overview, error }: { overview: Overview; error: Error }) {
  const others = overview.members.flatMap((m) => {
    const url = m.client_urls.find((url) => /^https?:\/\//.test(url));
    return url && m.name !== overview.name && m.state !== "failed" ? <a href={`${url}/ui/${location.hash}`}>{nameOf(m)}</a> : [];
  });
  return (
    <Notice tone="bad">
      <strong>Lost the connection to {overview.name}.</strong> {sentence(error.message)} The page may be out of date, and reconnects automatically. Check that
      the node is running
      {others.length > 0 && <>, or open the console of {others.map((link, i) => [i > 0 && " or ", link])}</>}.
    </Notice>
  );
}

const Unavailable = ({ error }: { error: Error }) => (
  <main class="centered">
    <div class="card">
      <h1>
        <Brand />
      </h1>
      <Notice tone="bad">
        <strong>This node is not available.</strong> {sentence(error.message)}
      </Notice>
      <p>The console keeps trying. Check the node's log, or open the console of another member.</p>
    </div>
  </main>
);

function Idle() {
  const { holdfast } = useCommands();
  return (
    <div class="card">
      <h1 class="hidden">Idle node</h1>
      <Empty title="This node has not joined a cluster">
        <p>
          If it was started with <code>--bootstrap-expect</code>, start the other servers. To add it to an existing cluster, run this command with the peer
          address of any member:
        </p>
        <Command text={holdfast("join", "ADDRESS")} />
        <p>To create a new cluster on this node instead:</p>
        <Command text={holdfast("bootstrap", "create", "--cluster-name", "NAME", "--username", "USER")} />
      </Empty>
    </div>
  );
}

function Login({ again }: { again?: boolean }) {
  const [method, setMethod] = useState<"Password" | "Token">("Password");
  const [fields, bind] = useFields({ name: "", password: "", token: "" });
  const { busy, error, run } = useAction();
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current!.showModal(), []); // covers any dialog of the page
  const submit = (e: Event) => {
    e.preventDefault();
    run(async () => {
      const { name, password } = fields;
      setToken("");
      setToken(method === "Token" ? fields.token.trim() : (await callV3<{ token: string }>("/auth/authenticate", { name, password })).token);
      await request("GET", "/v1/overview");
      reloadAll();
    });
  };
  const rejected = error instanceof APIError && [400, 401].includes(error.status);
  const inClear = location.protocol === "http:" && !isSecureContext;
  return (
    <dialog ref={dialog} class="login centered" aria-label="Log in" onClose={() => dialog.current?.showModal()}>
      <form class="card" onSubmit={submit}>
        <h1>
          <Brand />
        </h1>
        <p class="muted">{again ? "Log in to continue." : "This cluster requires authentication."}</p>
        <Choice label="Login method" options={["Password", "Token"]} value={method} onChange={setMethod} />
        {method === "Token" ? (
          <Field key="token" label="Token" type="password" required {...bind("token")} />
        ) : (
          <>
            <Field label="User name" autocomplete="username" required autofocus {...bind("name")} />
            <Field label="Password" type="password" autocomplete="current-password" required {...bind("password")} />
          </>
        )}
        {inClear && <Notice tone="warning">This connection does not use TLS, so your credentials are sent unencrypted.</Notice>}
        {error && (
          <Notice tone="bad">
            {!rejected ? sentence(error.message) : method === "Token" ? "The token is invalid or has expired." : "The user name or password is incorrect."}
          </Notice>
        )}
        <button class="primary" disabled={busy}>
          Log in
        </button>
      </form>
    </dialog>
  );
}

/** Logging out replaces the console with a new instance, which discards all data that was loaded. */
function App() {
  const [session, setSession] = useState(0);
  return <Console key={session} onLogout={() => (setToken(""), setSession(session + 1))} />;
}

render(<App />, document.getElementById("app")!);
