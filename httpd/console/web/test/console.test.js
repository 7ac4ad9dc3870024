// Browser tests against real members. The Go test in jepsen/external/console starts them, and describes them in CLUSTER.
// The tests run in order: the later ones enable authentication and kill members.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { after, afterEach, before, test } from "node:test";
import axe from "axe-core";
import { chromium } from "playwright-core";

const { members, idle, backups, browserPath } = JSON.parse(process.env.CLUSTER);
let browser, page, served, authorization;
const problems = [];

/** Sends a request to the member that serves the console. */
async function api(method, path, body, member = served) {
  const headers = { ...(authorization && { authorization }), ...(!(body instanceof URLSearchParams) && { "content-type": "application/json" }) };
  const response = await fetch(member.url + path, { method, headers, body: body instanceof URLSearchParams ? body : JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, `${method} ${path}: ${text}`);
  return text && JSON.parse(text);
}

const putV2 = (key, value, more) => api("PUT", `/v2/keys${encodeURI(key)}`, new URLSearchParams({ value, ...more }));
const getV2 = async (key) => (await api("GET", `/v2/keys${encodeURI(key)}?quorum=true`)).node.value;
const putV3 = (key, value) => api("POST", "/v3/kv/put", { key: btoa(key), value: btoa(value) });
const getV3 = async (key) => atob((await api("POST", "/v3/kv/range", { key: btoa(key) })).kvs[0].value);
const leader = async () => (await api("GET", "/v1/overview")).members.find((m) => m.leader)?.name;

const open = (location, member = served) => page.goto(`${member.url}/ui/#/${location}`);
const button = (name, scope = page) => scope.getByRole("button", { name, exact: true });
const dialog = () => page.getByRole("dialog");
const row = (name) => page.getByRole("treeitem").filter({ has: page.getByText(name, { exact: true }) });
const value = () => page.getByRole("region", { name: "Value" });
const see = (text, scope = page) => scope.getByText(text).first().waitFor();

/** Fills in the fields of the open dialog, submits it, and waits until it closes. */
async function submit(action, fields = {}) {
  for (const [label, text] of Object.entries(fields)) await dialog().getByLabel(label, { exact: true }).fill(text);
  await button(action, dialog()).click();
  await dialog().waitFor({ state: "hidden" });
}

/** Checks the page with axe-core in both themes, and checks that it fits a narrow screen. */
async function checkAccessibility() {
  if (!(await page.evaluate(() => "axe" in globalThis))) await page.evaluate(axe.source);
  const violations = async (runOnly) => {
    const { violations } = await page.evaluate((runOnly) => axe.run({ runOnly, preload: false, resultTypes: ["violations"] }), runOnly);
    return violations.filter((v) => ["serious", "critical"].includes(v.impact)).map((v) => `${v.id}: ${v.nodes.map((n) => n.html)}`);
  };
  assert.deepEqual(await violations(), []);
  await page.emulateMedia({ colorScheme: "dark" });
  assert.deepEqual(await violations(["color-contrast"]), []);
  await page.emulateMedia({ colorScheme: "light" });
  await page.setViewportSize({ width: 360, height: 740 });
  await page.waitForFunction(() => document.documentElement.scrollWidth <= 360);
  await page.setViewportSize({ width: 1280, height: 800 });
}

/** Runs the command that a button copies, and returns its output. */
async function runCopied(name) {
  await button(name).click();
  await see("Copied");
  const command = await page.evaluate(() => navigator.clipboard.readText());
  await page.getByText("Copied").waitFor({ state: "detached" });
  return execFileSync("bash", ["-c", command], { encoding: "latin1", stdio: "pipe" });
}

before(async () => {
  served = members[0];
  const name = await leader();
  served = members.find((m) => m.name !== name);
  browser = await chromium.launch({ executablePath: browserPath });
  const context = await browser.newContext({ permissions: ["clipboard-read", "clipboard-write"], viewport: { width: 1280, height: 800 } });
  context.setDefaultTimeout(Number(process.env.CONSOLE_TIMEOUT_MS ?? 60_000));
  page = await context.newPage();
  page.on("pageerror", (error) => problems.push(error.stack));
  page.on("dialog", (alert) => (problems.push(`a script ran: ${alert.message()}`), alert.dismiss()));
  page.on("console", (message) => /Content Security Policy|Trusted/.test(message.text()) && problems.push(message.text()));
  page.on("request", (request) => /^(blob:)?http:\/\/127\.0\.0\.1:/.test(request.url()) || problems.push(`request for ${request.url()}`));
});
afterEach(() => assert.deepEqual(problems.splice(0), []));
after(() => browser.close());

test("a browser is sent to the cluster page", async () => {
  await page.goto(served.url);
  await see("The cluster is healthy");
  await page.getByRole("row", { name: new RegExp(`^${await leader()} .* Leader Up`) }).waitFor();
  await see("became the leader in term");
  await see("Authentication is off");
  await checkAccessibility();
});

test("an idle node and an empty store say what to do", async () => {
  await open("cluster", { url: idle });
  await see("join ADDRESS");
  await checkAccessibility();
  await open("keys/v2");
  await see("There are no v2 keys yet");
});

for (const [space, key, put, get] of [
  ["v2", "/app/color", putV2, getV2],
  ["v3", "app/color", putV3, getV3],
]) {
  test(`${space}: create a key and see it change live`, async () => {
    await open(`keys/${space}`);
    await button("New key").click();
    await submit("Create", { Key: key, Value: "red", "Time to live": "2h" });
    assert.equal(await get(key), "red");
    await see("red", value());
    await see(/^1h \d+m$/, row("color"));
    await put(key, "green");
    await see("green", value());

    await row("app/").click();
    await page.getByRole("row", { name: /^color 5.B/ }).waitFor();
    await button("Watch").click();
    await see("Watching");
    await put(key, "blue");
    await page.getByRole("row", { name: new RegExp(`${key} blue`) }).waitFor();
    if (space === "v2") await checkAccessibility();
  });

  test(`${space}: lose a compare-and-swap`, async () => {
    await row("color").click();
    await see("blue", value());
    await page.getByRole("treeitem", { name: /^color/, selected: true }).waitFor();
    await button("Edit").click();
    await dialog().getByLabel("Value", { exact: true }).fill("mine");
    await page.keyboard.press("Escape"); // must not discard the draft
    await put(key, "theirs");
    await see("theirs", value()); // the page knows the new version, but the editor must not adopt it
    await button("Save").click();
    await see("theirs", dialog().getByLabel("Stored version"));
    await see("mine", dialog().getByLabel("Your version"));
    assert.equal(await get(key), "theirs");
    if (space === "v2") await checkAccessibility();
    await submit("Overwrite");
    assert.equal(await get(key), "mine");
  });
}

test("creating a key that exists is a conflict, even if Enter is pressed twice", async () => {
  await button("New key").click();
  await dialog().getByLabel("Key").fill("app/color");
  await page.keyboard.press("Enter");
  await see("This key already exists.");
  await page.keyboard.press("Enter");
  assert.equal(await dialog().getByLabel("Value", { exact: true }).inputValue(), "\n");
  await submit("Cancel");
  assert.equal(await getV3("app/color"), "mine");
});

test("the history of a v3 key shows differences", async () => {
  await button("History").click();
  const changes = page.getByLabel("Changes in revision").first();
  await see("theirs", changes.locator("del"));
  await see("mine", changes.locator("ins"));
  await see("red", page.getByLabel("Changes in revision").last());
  await checkAccessibility();
});

test("script in a key and its value is only text", async () => {
  const name = `<img src=x onerror=alert(1)> '"$(false)`;
  const script = "<script>alert(2)</script><svg onload=alert(3)>";
  await putV2(`/${name}`, script);
  await open("keys/v2");
  await row(name).click();
  assert.equal(await value().textContent(), script);
  assert.equal(await page.getByRole("heading", { level: 2 }).textContent(), `/${name}`);
  assert.equal(await page.locator("main").locator("img, script, [onload]").count(), 0);
  assert.equal(JSON.parse(await runCopied("Copy as curl")).node.value, script);
  assert.equal(await runCopied("Copy as etcdctl"), `${script}\n`);
  await checkAccessibility();

  await button("Delete").click();
  await see("del --with-index", dialog());
  await submit("Delete");
  await row(name).waitFor({ state: "detached" });
});

test("bytes that are not UTF-8 survive an edit", async () => {
  await putV3("-\xff\n", "\x00\xfe\r\n");
  await open("keys/v3");
  await row("-\\xff\\x0a").click();
  await see("00 fe 0d 0a", value());
  assert.equal(await runCopied("Copy as etcdctl"), "-\xff\n\n\x00\xfe\r\n\n");
  await button("Edit").click();
  await submit("Save", { Value: `${await dialog().getByLabel("Value", { exact: true }).inputValue()} 80` });
  assert.equal(await getV3("-\xff\n"), "\x00\xfe\r\n\x80");
});

test("a large directory is paged, searched and navigated by keyboard", async () => {
  const success = Array.from({ length: 120 }, (_, i) => ({ request_put: { key: btoa(`many/${1000 + i}`), value: btoa(`{"n":9007199254740${i}93}`) } }));
  await api("POST", "/v3/kv/txn", { success });
  await page.getByRole("searchbox").fill("many/");
  await row("many/1099").waitFor();
  for (const key of ["Tab", "Tab", "End", "Enter"]) await page.keyboard.press(key);
  await row("many/1119").waitFor();
  for (const key of ["End", "ArrowUp", "Enter"]) await page.keyboard.press(key);
  await see('"n": 900719925474011893', value());
  await page.getByRole("searchbox").fill("Y/105");
  await row("many/1059").waitFor();
  assert.equal(await page.getByRole("treeitem").count(), 10);

  await page.reload(); // the tree opens at the page of the selected key
  await page.getByRole("treeitem", { name: /^1118/, selected: true }).waitFor();
  await row("many/").click();
  await see(/Contains 120.keys/);
  await button("Delete").click();
  await see(/120.keys with 2.\d+.KiB/, dialog());
  await submit("Delete", { "Type “delete” to confirm": "delete" });
  await row("many/").waitFor({ state: "detached" });
});

test("a deleted prefix is found among heartbeats and reverted, except for a concurrent write", async () => {
  for (let i = 0; i < 11; i++) await putV3("heartbeat", String(i));
  await page.getByRole("link", { name: "History", exact: true }).click();
  await see(/9.earlier updates/);
  await see("Revert newest", page.getByRole("listitem").filter({ hasText: /9.earlier updates/ }));
  assert.equal(await button("Revert these changes").count(), 0); // no keys are selected
  await page.getByLabel("Action").selectOption("Deletions");
  await page.getByText("heartbeat").first().waitFor({ state: "detached" });
  const deletion = page.getByRole("listitem").filter({ hasText: /delete 120.keys/ });
  await see("anonymous (127.0.0.1)", deletion);
  await button(/^Revert revision/, deletion).click();
  await see(/create 120.keys/, dialog());
  await putV3("many/1005", "concurrent");
  await button(/^Revert 120/, dialog()).click();
  await see(/Reverted 119.keys/, dialog());
  await see("many/1005", dialog().getByLabel("Conflicts"));
  await submit("Close");
  assert.equal(await getV3("many/1005"), "concurrent");
  assert.equal(await getV3("many/1000"), '{"n":9007199254740093}');
  await checkAccessibility();
});

test("a row reverts only its revision and skips leased keys, and the revert can be undone", async () => {
  const { ID: lease } = await api("POST", "/v3/lease/grant", { TTL: 3600 });
  const write = (value, ...names) => {
    const success = names.map((name) => ({ request_put: { key: btoa(`db/${name}`), value: btoa(value), lease: name === "leader" ? lease : undefined } }));
    return api("POST", "/v3/kv/txn", { success });
  };
  await write("good", "config", "later", "leader");
  const { revision } = (await write("bad", "config", "later", "leader")).header;
  await write("newer", "later", "other");
  const values = () => Promise.all(["config", "later", "leader", "other"].map((name) => getV3(`db/${name}`)));
  const leased = () => dialog().getByLabel("Include keys with a lease");

  await open("keys/v3?prefix=db/&view=History");
  await button(`Revert revision ${revision}`).click();
  await see("db/later (changed later)", dialog().getByLabel("Skipped keys"));
  await see("db/leader (has a lease or a TTL)", dialog().getByLabel("Skipped keys"));
  await checkAccessibility();
  await leased().check();
  await see("may move to another client", dialog());
  await see(`revert --include-leased --revision ${revision} --prefix db/`, dialog());
  await leased().uncheck();
  await button(/^Revert 1.key/, dialog()).click();
  await see(/Reverted 1.key. Skipped 2.keys/, dialog());
  assert.deepEqual(await values(), ["good", "newer", "bad", "newer"]);

  await button("Undo this revert").click();
  await button(/^Revert 1.key/, dialog()).click();
  await see("Revert complete");
  await submit("Close");
  assert.deepEqual(await values(), ["bad", "newer", "bad", "newer"]);

  await write("renewed", "leader"); // the option would no longer change anything
  await button(`Revert revision ${revision}`).click();
  await see("db/leader", dialog().getByLabel("Skipped keys"));
  await see("all keys that differ are skipped", dialog());
  assert.equal(await leased().count(), 0);
  await submit("Close");
  await api("POST", "/v3/lease/revoke", { ID: lease });
});

test("the filters select what is reverted, and an obstacle or an unknown outcome is shown", async () => {
  for (const key of ["ns/pods/shop/a", "ns/pods/blog/a"]) {
    await putV3(key, "kept");
    await api("POST", "/v3/kv/deleterange", { key: btoa(key) });
  }
  await open("history");
  await page.locator('option[value="127.0.0.1"]').waitFor({ state: "attached" });
  await page.getByLabel("Key pattern").fill("ns/**/shop/*");
  await page.getByLabel("Action").selectOption("Deletions");
  await page.getByLabel("Period").selectOption("Last hour");
  await page.getByLabel("Author").fill("anon");
  await see("An author must match a whole name or address.");
  await page.getByLabel("Author").fill("anonymous");
  await see("ns/pods/shop/a");

  const revert = /\/v1\/revert/;
  const obstruct = async (route) => route.fulfill({ json: { ...(await (await route.fetch()).json()), obstacle: "the quota is exceeded" } });
  await page.route(revert, obstruct, { times: 1 });
  await button("Revert these changes").click();
  await see("the quota is exceeded", dialog());
  assert.ok(await button(/^Revert 1.key/, dialog()).isDisabled());
  await submit("Cancel");

  await button("Revert these changes").click();
  await see(/revert --match 'ns\/\*\*\/shop\/\*' --action delete --author anonymous --to \d+$/, dialog());
  const loseResult = async (route) => (await route.fetch(), route.fulfill({ status: 500, json: { message: "either all keys were reverted or none" } }));
  await page.route(revert, loseResult, { times: 1 });
  await button(/^Revert 1.key/, dialog()).click();
  await see("The change may have been applied.", dialog());
  await see("No key would change.", dialog());
  await submit("Close");
  assert.equal(await getV3("ns/pods/shop/a"), "kept");
  assert.equal((await api("POST", "/v3/kv/range", { key: btoa("ns/pods/blog/a") })).kvs, undefined);
});

test("a local time must occur exactly once, and is sent in UTC", async () => {
  const berlin = await browser.newPage({ timezoneId: "Europe/Berlin" });
  await berlin.goto(`${served.url}/ui/#/keys/v3?prefix=db/&view=History`);
  await button("Revert these changes", berlin).click();
  const enter = async (now, text) => {
    await berlin.clock.setFixedTime(now);
    await berlin.getByLabel("Undo the changes after").fill(text);
  };
  await enter("2026-03-29T10:00:00Z", "2:15");
  await see("2:15 does not occur today", berlin);
  await enter("2026-10-25T10:00:00Z", "2:30");
  await see("2:30 occurs twice today", berlin);
  const sent = berlin.waitForRequest(/\/v1\/revert/);
  await enter("2026-10-25T10:00:00Z", "1:59");
  const { searchParams } = new URL((await sent).url());
  assert.equal(searchParams.get("to"), "2026-10-24T23:59:00.000Z");
  await berlin.close();
});

test("names that imitate other authors are quoted, and clock skew is reported", async () => {
  const labels = {
    "Bob Lee": "Bob Lee",
    "lease expiry": '"lease expiry"',
    "10.0.0.1": '"10.0.0.1"',
    "::1 x": '"::1 x"',
    "bob (10.0.0.1)": '"bob (10.0.0.1)"',
    "b\u200bob\n": '"b\\u200bob\\n"',
  };
  const revisions = Object.keys(labels).map((name, i) => ({ revision: `${9 - i}`, author: { kind: "client", name }, prefix: "", counts: {}, changes: [] }));
  const causes = ["the clock of member n9 is 5m0s behind the clock of this member"];
  await page.route(/\/v1\/history/, (route) => route.fulfill({ json: { revisions, more: false, compacted: "0" } }));
  await page.route(/\/v1\/overview$/, async (route) => route.fulfill({ json: { ...(await (await route.fetch()).json()), causes } }));
  await open("history");
  await button("Refresh").click();
  await see("Bob Lee", page.getByLabel("Revisions"));
  assert.deepEqual(await page.locator(".author").allTextContents(), Object.values(labels));
  await see("The clock of member n9 is 5m0s behind");
  await page.unrouteAll({ behavior: "wait" });
});

test("a Kubernetes Secret is readable only on request, even after its deletion", async () => {
  const field = (number, data) => String.fromCharCode(number * 8 + 2, data.length) + data;
  const object = field(1, field(1, "db")) + field(2, field(1, "color") + field(2, "violet"));
  await putV3("object", `k8s\0${field(1, field(1, "v1") + field(2, "Secret"))}${field(2, object)}`);
  await open("keys/v3?key=object");
  await see("Secret db");
  await see("anonymous (127.0.0.1)");
  assert.equal(await page.getByText("violet").or(button("Edit")).count(), 0);
  await button("Reveal secret").click();
  await see("color: violet", value());

  await api("POST", "/v3/kv/deleterange", { key: btoa("object") });
  await see("This key does not exist");
  await button("History").click();
  await button("Reveal secret").first().click();
  await see("color: violet", page.locator("del"));
});

test("the clients page shows who lists in a loop on another member", async () => {
  const other = members.find((m) => m !== served);
  await open("clients?sort=bytes");
  await page.getByRole("link", { name: "anonymous" }).first().click();
  await see("Load from 127.0.0.1");
  await button("Requests").click();
  const lister = page.getByRole("row", { name: /^anonymous 127.0.0.1 Range of \/registry\/pods\// });
  const list = () => api("POST", "/v3/kv/range", { key: btoa("/registry/pods/"), range_end: btoa("/registry/pods0") }, other);
  const loop = setInterval(list, 100);
  await lister.waitFor().finally(() => clearInterval(loop));
  await checkAccessibility();
});

test("revoking a lease passes a lock to its first waiter", async () => {
  const [holder, waiter] = ["7fffffffffffff02", "7fffffffffffff01"]; // equal as JavaScript numbers
  for (const id of [holder, waiter]) {
    const lease = BigInt(`0x${id}`).toString();
    await api("POST", "/v3/lease/grant", { ID: lease, TTL: 3600 });
    await api("POST", "/v3/kv/put", { key: btoa(`deploy/${id}`), lease });
  }
  await open("locks");
  await page.getByRole("row", { name: new RegExp(`^Waiter 1 .*127.0.0.1.* ${waiter}`) }).waitFor();
  await checkAccessibility();
  await button(`Revoke lease ${holder}`).click();
  await see(`deploy/${holder}`, dialog());
  await submit("Revoke lease");
  await page.getByRole("row", { name: new RegExp(`^Holder .* ${waiter}`) }).waitFor();

  await open("locks/leases");
  await see(`deploy/${waiter}`);
  await page.getByRole("link", { name: waiter, exact: true }).click();
  await see("Granted");
  await button(`Revoke lease ${waiter}`).click();
  await submit("Revoke lease");
  await see("Lease not found");
});

test("a snapshot is taken and listed", async () => {
  const { header } = await putV3("before-snapshot", "");
  await open("operations/backups");
  await button("Take snapshot now").click();
  await see(`-r${header.revision}-`, page.getByRole("row"));
  await see("stores the log there every");
  await see("the backup is not encrypted");
  await button("Find backups").waitFor();
  await see(`(revision ${header.revision})`, page.getByRole("row").filter({ hasText: "Recoverable" }));
  await see(new RegExp(`snapshot save --from /.* --at ${header.revision} `));
  await checkAccessibility();
});

test("a revert beyond the history shows the commands that use the backup", async () => {
  const { header } = await putV3("compacted/k", "good");
  const bad = await putV3("compacted/k", "bad");
  await api("POST", "/v3/kv/compaction", { revision: bad.header.revision });
  await putV3("compacted/k", "worse");
  await open("history");
  await page.getByLabel("Key pattern").fill("compacted/*");
  await button("Revert these changes").click();
  await dialog().getByLabel("Undo the changes after").fill(header.revision);
  await see(/^holdfast snapshot save --from \/.* --at \d+ at-\d+\.snap$/, dialog());
  await see(/^holdfast --endpoints .* import --v3 --match='compacted\/\*' at-\d+\.snap$/, dialog());
  await page.keyboard.press("Escape");
});

test("snapshots and table backups restore data", async () => {
  await api("PUT", "/v2/auth/roles/saved", { role: "saved" }); // a snapshot without users or roles keeps the current ones
  await open("operations/backups");
  const download = page.waitForEvent("download");
  await button("Download snapshot").click();
  const buffer = readFileSync(await (await download).path());
  await putV2("/app/color", "backed up");
  await button("Create backup").click();
  await submit("Create backup", { Name: "first", Location: backups });
  await putV2("/app/color", "lost");

  await button("Restore first").click();
  await dialog().getByLabel("If a table already exists").selectOption("overwrite");
  await see("--mode overwrite", dialog());
  await button("Preview", dialog()).click();
  await see("v2 keys to replace or delete: 1.", dialog());
  await see("/app/color (v2)", dialog().getByLabel("Preview"));
  assert.equal(await getV2("/app/color"), "lost");
  await submit("Restore", { "Type “restore” to confirm": "restore" });
  await see("completed Restore of first");
  assert.equal(await getV2("/app/color"), "backed up");
  await checkAccessibility();

  const chooseSnapshot = async () => {
    await button("Restore snapshot").click();
    await dialog().getByLabel("Snapshot file").setInputFiles({ name: "store.snap", mimeType: "application/octet-stream", buffer });
    await dialog().getByLabel("Type “replace” to confirm").fill("replace");
  };
  await api("PUT", "/v2/auth/roles/temporary", { role: "temporary" });
  await chooseSnapshot();
  await submit("Replace all data");
  assert.equal(await getV2("/app/color"), "mine");
  await see(/To get the replaced data back, restore .*before-restore/);
  await see(/Last restore.*roles removed: .*temporary/);

  // Without a snapshot location, the user must download the current data, or decline to.
  await page.route(/before_restore/, (route) => route.fulfill({ status: 409, json: { message: "there is no snapshot location" } }));
  for (const choose of [
    () => dialog().getByLabel("Restore without a copy").check(),
    () =>
      button("Download current data")
        .click()
        .then(() => see("Check that the browser has saved it")),
  ]) {
    await putV2("/app/color", "unsaved");
    await chooseSnapshot();
    await button("Replace all data").click();
    await see("Nothing was restored", dialog());
    assert.equal(await getV2("/app/color"), "unsaved");
    await choose();
    await submit("Replace all data");
    assert.equal(await getV2("/app/color"), "mine");
  }
  await page.unrouteAll();
  await open("cluster");
  await see("The store was restored");
  await see("A table was restored");
});

test("members are added, removed and made leader", async () => {
  await open("operations/members");
  await button("Add member").click();
  await dialog().getByLabel("Name").fill("n4");
  await dialog().getByLabel("Peer URL").fill("http://127.0.0.1:1");
  await button("Add member", dialog()).click();
  await see("n4=http://127.0.0.1:1", dialog());
  await submit("Close");
  await page
    .getByRole("row", { name: /Learner/ })
    .getByRole("button", { name: "Remove" })
    .click();
  await submit("Remove member");
  await page.getByRole("row", { name: /Learner/ }).waitFor({ state: "detached" });

  const current = await leader();
  const { name } = members.find((m) => m !== served && m.name !== current);
  await button(`Make leader: ${name}`).click();
  await see(`member transfer-leader ${name}`, dialog());
  await submit("Transfer leadership");
  await page.getByRole("row", { name: new RegExp(`^${name} .* Leader`) }).waitFor();
  await open("cluster");
  await see("http://127.0.0.1:1 was removed");
});

const logIn = (name, password) => submit("Log in", { "User name": name, Password: password });

test("users and roles are changed by their exact names", async () => {
  const names = ["team", "team/", "..", "-team "];
  for (const name of names) {
    await api("POST", "/v3/auth/role/add", { name });
    await api("POST", "/v3/auth/user/add", { name });
  }
  await open("operations/access");
  for (const name of names.slice(1)) {
    const label = name.replace(/ $/, "\\x20");
    await button(`Grant a permission to ${label}`).click();
    await submit("Grant", { Keys: "/team/*" });
    await button(`Edit user ${label}`).click();
    await dialog().getByLabel(label, { exact: true }).check();
    await submit("Save", { Password: "team-example", "Repeat the password": "team-example" });
    const { users } = await api("GET", "/v2/auth/users");
    const granted = users.flatMap(({ user, roles = [] }) => roles.map(({ role, permissions }) => [user, role, permissions.kv.read]));
    assert.deepEqual(granted, [[name, name, ["/team/*"]]]);
    await button(`Remove role ${label}`).click();
    await submit("Remove");
    await button(`Remove user ${label}`).click();
    await runCopied("Copy command");
    await submit("Cancel");
  }
  assert.deepEqual((await api("POST", "/v3/auth/user/list", {})).users, ["team"]);
  await api("DELETE", "/v2/auth/users/team");
  await api("DELETE", "/v2/auth/roles/team");
});

test("a read-only user logs in", async () => {
  await putV2("/private/key", "secret");
  await open("operations/access");
  await button("Add role").click();
  await submit("Add role", { Name: "reader" });
  for (const [space, keys] of [
    ["v2", "/app/*"],
    ["v3", "app/*"],
  ]) {
    await button("Grant a permission to reader").click();
    await dialog().getByLabel("Key space").selectOption(space);
    await submit("Grant", { Keys: keys });
  }
  for (const name of ["root", "alice"]) {
    await button("Add user").click();
    if (name === "alice") await dialog().getByLabel("reader").check();
    await submit("Add user", { Name: name, Password: `${name}-example`, "Repeat the password": `${name}-example` });
  }
  await button("Create token").click();
  await button("Create token", dialog()).click();
  await see("Token created");
  const token = await dialog().locator("code").textContent();
  await submit("Close");
  await checkAccessibility();
  await button("Enable authentication").click();
  await button("Enable", dialog()).click();
  authorization = `Basic ${btoa("root:root-example")}`;

  await page.getByLabel("User name").fill("alice");
  await page.getByLabel("Password", { exact: true }).fill("wrong");
  await button("Log in").click();
  await see("The user name or password is incorrect.");
  await checkAccessibility();
  await logIn("alice", "alice-example");
  await see("Operations require the root role");
  for (const [space, key] of [
    ["v2", "/app/color"],
    ["v3", "app/color"],
  ]) {
    await open(`keys/${space}`);
    await row(key).click();
    await see("mine", value());
    await see("Read-only");
    assert.equal(await page.getByRole("button", { name: /Edit|Delete|New key/ }).count(), 0);
  }
  await see("Modified by");
  await button("History").click();
  await see(/Revision \d+ by/);
  assert.doesNotMatch(await page.getByLabel("Details").textContent(), /127\.0\.0\.1|Revert/);
  await page.getByRole("searchbox").fill("heartbeat");
  await see("No v3 key contains this text.");
  await open("keys/v2?key=/private/key");
  await see("Permission denied.");
  assert.deepEqual(await page.context().storageState({ indexedDB: true }), { cookies: [], origins: [] });
  assert.equal(await page.evaluate(() => sessionStorage.length), 0);

  await button("Log out alice").click();
  await button("Token").click();
  await submit("Log in", { Token: token });
  await open("cluster");
  await see("The cluster is healthy");
});

test("a page whose requests hang claims no health", async () => {
  process.kill(served.pid, "SIGSTOP");
  try {
    await see(`Lost the connection to ${served.name}.`);
    await see("The health of the cluster is unknown");
    assert.equal(await page.getByText(/is healthy|^Up$|^Leader$/).count(), 0);
  } finally {
    process.kill(served.pid, "SIGCONT");
  }
  await see(/is healthy/);
});

test("the outage of another member leaves a trace", async () => {
  const name = await leader();
  const other = members.find((m) => m !== served && m.name !== name);
  process.kill(other.pid, "SIGSTOP");
  try {
    await see(`Member ${other.name} has been unreachable for`);
  } finally {
    process.kill(other.pid, "SIGCONT");
  }
  await see(new RegExp(`Member ${other.name} was unreachable for .* ago`), page.locator(".health"));
  await see(`Member ${other.name} was unreachable for`, page.getByRole("list", { name: "Recent events" }));
  await see("Member unreachable");
});

test("the page follows a new leader within 2 s", async (t) => {
  const name = await leader();
  const killed = performance.now();
  process.kill(members.find((m) => m.name === name).pid, "SIGKILL");
  const followed = page.getByRole("row", { name: new RegExp(`^(?!${name} ).* Leader`) }).waitFor();
  followed.then(
    () => t.diagnostic(`the new leader was shown ${Math.round(performance.now() - killed)} ms after the kill`),
    () => {},
  );
  // A busy machine can delay an election, so count the page's polls after the election, which are one second apart.
  while ([name, undefined].includes(await leader()));
  let polls = 0;
  page.on("request", (request) => request.url().endsWith("/v1/overview") && polls++);
  await followed;
  assert.ok(polls <= 2, `the page needed ${polls} polls`);
  await see(`member remove ${name}`);
  await checkAccessibility();
});

test("a lost quorum and a lost connection say what to do", async () => {
  const { members: states } = await api("GET", "/v1/overview");
  process.kill(members.find((m) => m !== served && states.some((s) => s.name === m.name && s.state !== "failed")).pid, "SIGKILL");
  await see("The cluster has no leader");
  await see("holdfast recover");
  await see("Only a working leader reports this");
  await see("This member has had no leader for");
  process.kill(served.pid, "SIGKILL");
  await see(`Lost the connection to ${served.name}.`);
  await checkAccessibility();
});
