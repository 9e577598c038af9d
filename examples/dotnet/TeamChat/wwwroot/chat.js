import { Chorus } from "./chorus-client/index.js";

const query = new URLSearchParams(location.search);
const user = query.get("user") ?? "ada";
const room = query.get("room") ?? "general";
const roomPath = `/rooms/${encodeURIComponent(room)}`;
const stop = new AbortController();
// A deletion can arrive while an older page with that message is on its way.
const deleted = new Set();
let owner;
let earlier;
let isConnected = false;
let hasConnected = false;
let sending = Promise.resolve();

const byId = (id) => document.getElementById(id);

function element(tag, properties, ...children) {
  const made = Object.assign(document.createElement(tag), properties);
  made.append(...children.filter(Boolean));
  return made;
}

function showState(text = isConnected ? `Connected as ${user}` : "Reconnecting…") {
  byId("state").textContent = stop.signal.aborted ? "You are not a member of this room" : text;
}

const showError = (error) => showState(error.message);

async function requestOnce(path, method, body) {
  const response = await fetch(path, {
    method,
    headers: { "X-User": encodeURIComponent(user), "Content-Type": "application/json" },
    body: JSON.stringify(body),
    signal: AbortSignal.any([stop.signal, AbortSignal.timeout(40_000)]),
  });
  // This ends the subscription, which would otherwise keep asking for a ticket.
  if (response.status === 403) stop.abort();
  if (response.ok) return response.text();
  throw Object.assign(new Error(`The request has failed with status ${response.status}`), { status: response.status });
}

// Every route of the application is safe to repeat.
async function request(path, method, body) {
  while (true) {
    try {
      const text = await requestOnce(path, method, body);
      if (isConnected) showState();
      return text && JSON.parse(text);
    } catch (error) {
      if (stop.signal.aborted || error.status < 500) throw error;
      showState("Trying again…");
    }
    await new Promise((resolve) => setTimeout(resolve, 500 + 2_000 * Math.random()));
  }
}

const deleteButton = (label, path) =>
  element("button", { onclick: () => request(roomPath + path, "DELETE").catch(showError) }, label);

function itemOf({ id, author, text }) {
  const isDeleted = text === null || deleted.has(id);
  const content = isDeleted ? element("span", { className: "deleted" }, "deleted") : element("span", {}, text);
  const action = author === user && !isDeleted && deleteButton("Delete", `/messages/${id}`);
  return element("li", { id }, element("b", {}, author), content, action);
}

async function showOlder() {
  byId("older").hidden = true;
  const page = await request(`${roomPath}/messages${earlier ? `?before=${earlier}` : ""}`);
  byId("messages").prepend(...page.messages.map(itemOf));
  // After a gap, the Logger may be back at the next click.
  earlier = page.earlier ?? (page.hasGap && page.messages.length === 0 ? earlier : null);
  byId("older").hidden = !earlier;
  byId("gap").hidden = !page.hasGap;
  return page;
}

async function showMembers() {
  const { members, isComplete } = await request(`${roomPath}/members`);
  const items = members.map(({ name, isOnline }) => {
    const state = isOnline ? "online" : "offline";
    const action = user === owner && name !== user && deleteButton("Remove", `/members/${name}`);
    return element("li", {}, element("b", {}, name), element("span", { className: state }, state), action);
  });
  byId("members").replaceChildren(...items);
  byId("incomplete").hidden = isComplete;
}

async function showEvent(event) {
  if (event.key.endsWith("/members")) return showMembers();
  const id = event.json();
  if (event.key.endsWith("/deleted")) deleted.add(id);
  const item = itemOf(await request(`${roomPath}/messages/${id}`));
  if (event.key.endsWith("/posted")) byId("messages").append(item);
  else byId(id)?.replaceWith(item);
}

function noteConnection(isUp) {
  isConnected = isUp;
  hasConnected ||= isUp;
  // A browser does not tell a page whether a certificate, its origin or the network was the cause.
  byId("advice").hidden = hasConnected;
  showState();
}

async function follow() {
  const session = await request("/session");
  owner = session.owner;
  for (const name of session.rooms) {
    const href = `?${new URLSearchParams({ user, room: name })}`;
    byId("rooms").append(element("a", { href, ariaCurrent: name === room ? "page" : null }, `#${name}`));
  }
  // Whatever changes after this page was read comes as an event.
  const { cursor } = await showOlder();
  await showMembers();
  const chorus = new Chorus(session.loggers, { onError: () => noteConnection(false) });
  const events = chorus.subscribe("chat", {
    from: cursor,
    ticket: () => requestOnce(`${roomPath}/ticket`),
    signal: stop.signal,
    onConnect: () => noteConnection(true),
  });
  for await (const event of events) await showEvent(event);
}

stop.signal.onabort = () => {
  for (const control of document.querySelectorAll("button, input")) control.disabled = true;
  byId("members").replaceChildren();
  showState();
};
byId("older").onclick = () => showOlder().catch(showError);
byId("form").onsubmit = (event) => {
  event.preventDefault();
  const path = `${roomPath}/messages/${crypto.randomUUID()}`;
  const text = byId("text").value.toWellFormed().trim();
  byId("text").value = "";
  if (!text) return;
  // One at a time, so that they keep their order in an outage.
  sending = sending.then(() => request(path, "PUT", { text })).catch(showError);
};
follow().catch((error) => {
  isConnected = false;
  showState(`${error.message}. Reload the page`);
});
