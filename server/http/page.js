// SPDX-License-Identifier: Apache-2.0
//
// Fills page.html from /status, /hosts, /histories and /tree. Whatever a user has named or written is set as text, never as HTML.
'use strict';

const REFRESH_MS = 5000;
const AGAIN_MS = 100;
const TRIES = 10;
const ANSWER_MS = 4000;
const PLOT_MS = 10 * 60 * 1000;
const TICK_MS = 2 * 60 * 1000;
const PLOT_TOP = 8;
const PLOT_BOTTOM = 120;
const PLOT_LEFT = 44; // room for the scale
const STATES = { works: ['the replicas work', 'good'], at_risk: ['at risk', 'risk'], no_changes: ['accepts no changes', 'bad'] };
const HOST_STATES = [['applied', 'good'], ['refused', 'bad'], ['waiting', 'risk'], ['pinned', 'pinned'], ['away', 'soft']];
const TROUBLES = [['unhealthy', 'bad'], ['stopped', 'risk'], ['edited', 'risk']]; // such a host has a state too
const PRESENCES = { away: 'risk', connected: 'good', idle: 'soft' }; // in the order of the list
const PIN_NOBODY = ',';
const HISTORY_PAGES = 20;
const HOST_PAGES = 40;
const CHILD_PAGES = 400;
const RELIST_MS = 60 * 1000; // for the sizes and modes in a large directory
const FOLDED_ROWS = 10;
const UNFOLDED_ROWS = 2000; // for each click
const CONTEXT_LINES = 3;
const COMPARISONS_MAX = 4000000;
const HIDDEN = '(not public)';

const byId = (id) => document.getElementById(id);
const number = (value) => value.toLocaleString('en');
/** Hours and minutes in UTC, as in the replica's own sentences and in its log. */
const clockTime = (ms) => new Date(ms).toISOString().slice(11, 16);
const dateTime = (ms) => new Date(ms).toISOString().slice(0, 19).replace('T', ' ');
/** Decimal, as quorumctl shows it. */
const sessionId = (id) => BigInt(id).toString();

const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? '' : 's'}`;
const compareNames = new Intl.Collator('en', { numeric: true }).compare;

function bytes(count) {
  if (count < 1024) return `${count} B`;
  const units = ['KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'];
  let value = count / 1024;
  let unit = 0;
  for (; value >= 1024; unit++) value /= 1024;
  return `${value.toFixed(value < 10 ? 1 : 0)} ${units[unit]}`;
}

function duration(ms) {
  const [step, name] = [[86400000, 'days'], [3600000, 'h'], [60000, 'min']].find(([unit]) => ms >= 2 * unit) ?? [1000, 's'];
  return `${Math.max(0, Math.round(ms / step))}\u00a0${name}`;
}

const clockError = (ms) => Math.abs(ms) < 1000 ? 'right' : `${duration(Math.abs(ms))} ${ms > 0 ? 'ahead' : 'behind'}`;

/** Asks the replica. One that has much to do answers 503: its work comes first. */
async function ask(url) {
  for (let tries = 1; ; tries++) {
    const answer = await fetch(url, { signal: AbortSignal.timeout(ANSWER_MS) });
    if (answer.status !== 503 || tries === TRIES) return answer.json();
    await new Promise((resolve) => { setTimeout(resolve, AGAIN_MS * tries); });
  }
}

/** Makes an element with a text and a class. */
function make(tag, text, name) {
  const element = document.createElement(tag);
  if (text !== undefined) element.textContent = text;
  if (name) element.className = name;
  return element;
}

function button(text, action, name) {
  const element = make('button', text, name);
  element.onclick = action; // update() can copy this, unlike a listener.
  return element;
}

const note = (text) => make('p', text, 'note');

/** Names each node by its kind and its key, and numbers those that are alike. */
function byIdentity(nodes) {
  const counts = new Map();
  return new Map(nodes.map((node) => {
    const name = `${node.nodeName} ${node.dataset?.key}`;
    counts.set(name, (counts.get(name) ?? 0) + 1);
    return [`${counts.get(name)} ${name}`, node];
  }));
}

/** Makes a node of the page equal to a new one of its kind. */
function assimilate(node, model) {
  if (node.nodeType === Node.TEXT_NODE) {
    if (node.data !== model.data) node.data = model.data;
    return;
  }
  for (const name of node.getAttributeNames()) if (!model.hasAttribute(name)) node.removeAttribute(name);
  for (const { name, value } of model.attributes) if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  node.onclick = model.onclick;
  updateChildren(node, [...model.childNodes]);
}

function updateChildren(place, children) {
  const present = byIdentity([...place.childNodes]);
  const wanted = byIdentity(children);
  for (const [identity, node] of present) if (!wanted.has(identity)) node.remove();
  let next = place.firstChild;
  for (const [identity, model] of wanted) {
    const node = present.get(identity) ?? model;
    if (node !== model) assimilate(node, model);
    if (node === next) next = next.nextSibling; else place.insertBefore(node, next);
  }
}

/** Like replaceChildren, but keeps the nodes that stay, and so the user's focus, selection and scroll position. */
function update(place, ...children) {
  const focused = document.activeElement;
  updateChildren(place, children.map((child) => child instanceof Node ? child : new Text(child)));
  if (focused !== document.activeElement && focused?.isConnected) focused.focus({ preventScroll: true }); // Its row has moved.
}

const limits = new Map(); // the rows to show of each long table that the user has opened, by id

/** Shows rows as a table, a long one folded. A column is [title, function of a row that gives text or an element, class].
 * The notes follow the table. `isJoined` says that a row must not be folded away from the row before it. */
function table(id, columns, rows, none, { notes = [], isJoined = () => false } = {}) {
  const place = byId(id);
  let limit = limits.get(id) ?? FOLDED_ROWS;
  while (limit < rows.length && isJoined(rows[limit], rows[limit - 1])) limit++;
  const rest = rows.length - limit;
  const fold = (text, newLimit) => button(text, () => {
    limits.set(id, newLimit);
    table(id, columns, rows, none, { notes, isJoined });
    if (newLimit < limit) place.scrollIntoView();
  }, 'fold');
  update(place, ...[
    makeTable(columns, rows.slice(0, limit), none),
    rest > 0 && fold(`Show ${number(Math.min(rest, UNFOLDED_ROWS))} more`, limit + UNFOLDED_ROWS),
    limits.get(id) > FOLDED_ROWS && rows.length > FOLDED_ROWS && fold('Show fewer', FOLDED_ROWS),
    rest > 0 && make('span', `${number(limit)} of ${number(rows.length)} are shown.`, 'soft'),
    ...notes.filter(Boolean).map(note),
  ].filter(Boolean));
}

function makeTable(columns, rows, none) {
  if (rows.length === 0) return make('span', none, 'soft');
  const body = make('table');
  const head = body.appendChild(make('tr'));
  for (const [title, , name] of columns) head.append(make('th', title, name));
  for (const row of rows) {
    const line = body.appendChild(make('tr'));
    for (const [title, show, name] of columns) {
      const cell = line.appendChild(make('td', undefined, name));
      cell.dataset.title = title;
      const content = show(row);
      if (content) cell.append(content);
    }
    line.dataset.key = row.id ?? line.firstChild.textContent;
  }
  return body;
}

/** The first items of a list, and a note if it has more. */
function firstOf(items, show, noun) {
  const rest = items.length - FOLDED_ROWS;
  return [...items.slice(0, FOLDED_ROWS).map(show), ...rest > 0 ? [note(`Not shown: ${counted(rest, noun)}. Run quorumctl rollout status /.`)] : []];
}

function shape(tag, attributes, text) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  if (text !== undefined) element.textContent = text;
  return element;
}

/** A line and a label for every second minute; `x` places a time. Labels that would stick out are left away. */
function timeAxis(now, x, width) {
  const shapes = [];
  for (let tick = now - now % TICK_MS; tick > now - PLOT_MS; tick -= TICK_MS) {
    const at = x(tick);
    shapes.push(shape('line', { x1: at, x2: at, y1: PLOT_TOP, y2: PLOT_BOTTOM + 4 }));
    if (at < width - 12) shapes.push(shape('text', { x: at, y: PLOT_BOTTOM + 17, 'text-anchor': 'middle' }, clockTime(tick)));
  }
  return shapes;
}

/** A line and a label for 0, for `top` and for the middle; `y` places a value. */
function scale(top, y, width) {
  return [0, top / 2, top].flatMap((value) => [
    shape('line', { x1: PLOT_LEFT, x2: width, y1: y(value), y2: y(value) }),
    shape('text', { class: 'scale', x: PLOT_LEFT - 6, y: y(value) + 4, 'text-anchor': 'end' }, value.toLocaleString('en', { notation: 'compact' })),
  ]);
}

/** A line for each of two series, both in the same scale. The right edge is now. */
function plot(id, status, first, second) {
  const image = byId(id);
  const width = image.clientWidth;
  const { past, time_ms: now } = status;
  const highest = Math.max(1, ...past.flatMap((step) => [step[first], step[second]]));
  const top = [1, 2, 4, 6, 8, 10].map((factor) => factor * 10 ** Math.floor(Math.log10(highest))).find((round) => round >= highest);
  const x = (time) => width - (width - PLOT_LEFT) * (now - time) / PLOT_MS;
  const y = (value) => PLOT_BOTTOM - (PLOT_BOTTOM - PLOT_TOP) * value / top;
  const point = (value, i) => `${x(now - (past.length - 1 - i) * status.step_s * 1000)},${y(value)}`;
  update(image, ...timeAxis(now, x, width), ...scale(top, y, width), ...[[first, 'a'], [second, 'b']].map(([at, name]) =>
    shape('polyline', { class: name, points: past.map((step, i) => point(step[at], i)).join(' ') })));
}

const opener = (where, text) => button(text ?? where, () => {
  const hash = `#${encodeURIComponent(where)}`;
  if (location.hash === hash) followAddress(); else location.hash = hash;
});
const path = (row) => row.path === null ? HIDDEN : opener(row.path);

function showHealth(text, name, reasons) {
  byId('health').className = name;
  update(byId('state'), text);
  update(byId('reasons'), ...reasons.map((reason) => make('li', reason)));
}

function showMembers(status) {
  const has = (m, kind) => status.health.reasons.some((reason) => reason.member === m.id && reason.kind === kind);
  const figure = (m, kind, text) => {
    if (text === null) return m.is_up ? make('span', 'not reported', 'soft') : '';
    return make('span', text, has(m, kind) ? 'risk' : '');
  };
  table('members', [
    ['id', (m) => `${m.id}${m.is_self ? ' (this one)' : ''}`],
    ['role', (m) => m.is_up && m.role],
    ['state', (m) => m.is_up ? make('span', 'connected', 'good') : make('span', `unreachable since ${clockTime(m.unreachable_since_s * 1000)} UTC`, 'bad')],
    ['disk free', (m) => figure(m, 'disk', m.disk_bytes === null ? null : `${bytes(m.disk_free_bytes)} of ${bytes(m.disk_bytes)}`)],
    ['clock', (m) => figure(m, 'clock', m.clock_ahead_ms === null ? null : clockError(m.clock_ahead_ms))],
    ['lag', (m) => m.lag < 0 || !m.is_up ? '' : figure(m, 'behind', number(m.lag)), 'number'],
    ['version', (m) => figure(m, 'version', m.version), 'text'],
    ['address', (m) => m.address],
    ['clients', (m) => m.clients],
  ], status.members, 'This replica belongs to no ensemble.');
}

function showSpace(status) {
  const column = (name) => [name, (space) => bytes(space[`${name}_bytes`]), 'number'];
  table('space', ['tree', 'history', 'log', 'garbage', 'writable'].map(column), [status.space], '');
}

function showActivity(status) {
  const last = status.past.at(-1);
  plot('rate', status, 0, 1);
  plot('time', status, 2, 3);
  update(byId('rates'), last ? `now ${number(Math.round(last[0]))} and ${number(Math.round(last[1]))}` : '');
  update(byId('times'), last ? `now ${last[2]} and ${last[3]}` : '');
}

let fleet = { hosts: [], unusedKeys: [], notes: [] }; // from the last answers of /hosts

/** A host that only runs commands, as a pipeline does, is not missing between them. */
const presence = (host) => host.connected ? 'connected' : host.commands_only ? 'idle' : 'away';
const presenceOrder = (host) => Object.keys(PRESENCES).indexOf(presence(host));

async function readFleet() {
  const pages = [await ask('hosts')];
  if (pages[0].error) return null;
  while (pages.at(-1).next && pages.length < HOST_PAGES) pages.push(await ask(`hosts?${new URLSearchParams(pages.at(-1).next)}`));
  const last = pages.at(-1);
  return {
    hosts: pages.flatMap((page) => page.hosts).sort((a, b) => presenceOrder(a) - presenceOrder(b) || compareNames(a.name, b.name)),
    unusedKeys: pages.flatMap((page) => page.unused_keys).sort((a, b) => a.seen_ms - b.seen_ms),
    notes: [
      ...last.unheard_members.map((id) => `Member ${id} is unreachable or not upgraded, so hosts that are still connected to it are shown as away or are missing.`),
      last.full && 'The list is full, so new hosts are missing.',
      last.next && 'The list is cut short here. Run quorumctl hosts for all of it.',
    ].filter(Boolean),
  };
}

function hostCounts(hosts) {
  const connected = hosts.filter((host) => host.connected);
  const away = hosts.filter((host) => presence(host) === 'away').length;
  const flawed = connected.filter((host) => host.mirror && host.mirror !== 'whole').length;
  const versions = new Set(connected.map((host) => host.version)).size;
  return [
    make('b', `${number(connected.length)} connected`, 'good'),
    away > 0 && make('b', `${number(away)} away`, 'risk'),
    flawed > 0 && make('b', `${number(flawed)} without a whole mirror`, 'risk'),
    versions > 1 && `${versions} versions`,
  ].filter(Boolean).flatMap((part) => [', ', part]).slice(1);
}

function showFleet() {
  const words = byId('host-filter').value.toLowerCase().split(' ');
  const matching = (rows, text) => rows.filter((row) => words.every((word) => text(row).toLowerCase().includes(word)));
  const key = (row) => row.key ?? make('span', HIDDEN, 'soft');
  const since = (row) => `${dateTime(row.seen_ms).slice(0, 16)} UTC (${duration(shown.time_ms - row.seen_ms)})`;
  const state = (h) => h.connected ? 'connected' : `${presence(h)} since ${since(h)}`;
  const unusedKeys = matching(fleet.unusedKeys, (k) => `${k.key ?? ''} unused`);
  update(byId('host-counts'), ...hostCounts(fleet.hosts));
  update(byId('host-notes'), ...fleet.notes.map((note) => make('div', note)));
  table('hosts', [
    ['host', (h) => h.name, 'text'],
    ['key', key, 'text'],
    ['version', (h) => h.version || make('span', 'not reported', 'soft'), 'text'],
    ['mounts', (h) => h.connected && number(h.mounts), 'number'],
    ['watches', (h) => h.connected && number(h.watches), 'number'],
    ['mirror', (h) => h.mirror && make('span', h.mirror, h.mirror === 'whole' ? 'good' : 'risk')],
    ['age', (h) => h.mirror && duration(h.mirror_age_ms), 'number'],
    ['state', (h) => make('span', state(h), PRESENCES[presence(h)])],
  ], matching(fleet.hosts, (h) => `${h.name} ${h.key ?? ''} ${h.version} ${h.mirror ?? ''} ${presence(h)}`),
  fleet.hosts.length === 0 ? 'No host has mounted, watched or used a key yet.' : 'No host matches.');
  byId('has-unused-keys').hidden = unusedKeys.length === 0;
  table('unused-keys', [['key', key, 'text'], ['unused since', since]], unusedKeys, '');
}

async function showHosts() {
  const fresh = await readFleet();
  byId('has-hosts').hidden = fresh === null;
  fleet = fresh ?? fleet;
  showFleet();
}

function showLocks({ locks = [], more_locks: hasMore }) {
  const hidden = locks.filter((l) => l.path === null).length;
  const maker = (l) => l.maker?.match(/^(\S*) (\S*) (.*)$/) ?? [];
  const state = (l) => l.kind === 'node' ? 'made' : l.waits ? 'waits' : 'holds';
  table('locks', [
    ['node', path, 'text'],
    ['state', (l) => l.lapsed ? make('span', `${state(l)} (lapsed)`, 'risk') : state(l)],
    ['kind', (l) => l.range ? `${l.kind} (${l.range})` : l.kind],
    ['type', (l) => l.kind !== 'node' && (l.shared ? 'shared' : 'exclusive')],
    ['since (UTC)', (l) => l.since_ms ? dateTime(l.since_ms) : 'unknown'],
    ['host', (l) => maker(l)[1] ?? (l.host || `session ${sessionId(l.session)}`), 'text'],
    ['user id', (l) => l.uid?.toString(), 'number'],
    ['process', (l) => maker(l)[2] ?? l.pid?.toString(), 'number'],
    ['program', (l) => maker(l)[3] ?? `${l.program} ${l.command ?? ''}`.trim(), 'text'],
  ], locks.filter((l) => l.path !== null), hidden > 0 ? '' : 'No locks are held.', {
    isJoined: (row, before) => row.path === before.path,
    notes: [
      hidden > 0 && `Not public: the locks of ${counted(hidden, 'node')}.`,
      hasMore && 'The list is cut short here. Run quorumctl locks -r / for all of it.',
    ],
  });
}

function showLists(status) {
  showLocks(status);
  table('sessions', [
    ['host', (s) => s.host || '(unknown)', 'text'],
    ['program', (s) => s.program, 'text'],
    ['address', (s) => s.address ?? 'at another replica', 'text'],
    ['changes', (s) => number(s.changes), 'number'],
    ['session', (s) => sessionId(s.id)],
    ['ephemeral nodes', (s) => number(s.ephemerals), 'number'],
    ['locks', (s) => number(s.locks), 'number'],
  ], status.sessions, 'There are no clients.', { notes: [status.more && 'The list is cut short here. Run quorumctl session ls for all of it.'] });
  table('slow', [
    ['change', (c) => c.operation],
    ['node', (c) => c.path !== '/' && path(c), 'text'], // Changes of sessions name the root too.
    ['took, ms', (c) => number(Math.round(c.ms)), 'number'],
    ['leader', (c) => number(Math.round(c.offered_ms)), 'number'],
    ['disks', (c) => number(Math.round(c.agreed_ms)), 'number'],
    ['apply', (c) => number(Math.round(Math.max(0, c.ms - c.offered_ms - c.agreed_ms))), 'number'],
    ['ago, s', (c) => number(c.seconds_ago), 'number'],
    ['client', (c) => c.client, 'text'],
  ], status.slow, 'No change took more than 100 ms.');
  table('large', [
    ['directory', path, 'text'],
    ['children', (d) => number(d.children), 'number'],
  ], status.large, 'No directory that changed has more than 1,000 children.');
}

const pathText = (rollout) => rollout.path ?? 'a path that is not shown here';
const needsHelp = (rollout) => rollout.refused > 0 || rollout.unhealthy > 0 || Boolean(rollout.deploy?.abandoned);

/** The names of the hosts in a state, as far as the replica has sent them. */
function hostNames(rollout, state) {
  const names = [...rollout[`${state}_hosts`]].sort(compareNames);
  const more = rollout[state] > names.length ? ` and ${number(rollout[state] - names.length)} more` : '';
  return names.length === 0 ? '' : names.join(', ') + more;
}

function alarmBox(headline, advice) {
  const box = make('div', undefined, 'refusal');
  box.append(make('strong', headline), make('div', advice, 'advice'));
  return box;
}

const unhealthyBox = (rollout) => alarmBox(
  `${hostNames(rollout, 'unhealthy') || counted(rollout.unhealthy, 'host')} ${rollout.unhealthy === 1 ? 'is' : 'are'} unhealthy with ${pathText(rollout)}`,
  'quorumctl rollout status shows the output of the health check.');

/** A box for a deploy: who runs it and why, its stage, the time left, and how the hosts are. */
function deployBox(rollout, now) {
  const { abandoned, deployer, path, stage, stages, baking, end_ms: end, rolling_back: isRollback, batch, batch_number: batchNumber } = rollout.deploy;
  const by = deployer ? `Started by ${deployer}. ` : '';
  if (abandoned && batch) {
    return alarmBox(`A deploy of ${pathText(rollout)} has stopped`,
      `${by}Healthy hosts keep what they run, and get no new changes. They move in batches of ${number(batch)} when you deploy again, ` +
      `or go back. If the deploy was given --pause, repeat that option. To go back: quorumctl deploy --abort ${path || 'PATH'}`);
  }
  if (abandoned) {
    return alarmBox(`A deploy of ${pathText(rollout)} has died`,
      `${by}Its pin keeps new changes from the hosts. To end it: quorumctl deploy --abort ${path || 'PATH'}`);
  }
  const box = make('div', undefined, isRollback ? 'deploy rollback' : 'deploy');
  const left = end > now ? `, ${baking ? '' : 'at most '}${duration(end - now)} left` : '';
  const back = stage ? ` \u2013 the healthy hosts up to stage ${stage} of ${stages} still have the change` : ' \u2013 waiting for the last hosts';
  const awaited = batch ? `batch ${number(batchNumber)} (${counted(batch, 'host')} at a time)` : 'its hosts';
  const step = stage ? ` \u2013 stage ${stage} of ${stages}, ${baking ? 'baking' : `waiting for ${awaited}`}${left}` : '';
  const steps = make('div', undefined, 'steps');
  for (let at = 1; at <= stages; at++) steps.append(make('span', undefined, at < stage ? 'passed' : at === stage && 'current'));
  const counts = [...HOST_STATES, ...TROUBLES].filter(([state]) => rollout[state] > 0)
    .map(([state]) => `${number(rollout[state])} ${state === 'pinned' ? 'held back' : state}`);
  box.append(make('strong', `${isRollback ? 'Rolling back' : 'Deploying'} ${pathText(rollout)}`), isRollback ? back : step,
    steps, make('div', counts.join(', ')), make('div', by));
  return box;
}

const failureText = ({ failed_deploy: failed }) => `${dateTime(failed.time_ms)} UTC, zxid ${failed.undo_zxid}: ${failed.note}`;

function failureBox(rollout) {
  const box = make('div', undefined, 'deploy rollback');
  box.append(make('strong', `The last deploy that changed ${pathText(rollout)} failed`), make('div', failureText(rollout)));
  return box;
}

/** A box for the hosts that refused a path: their names and the reason of the first one. */
function refusalBox(rollout) {
  const { refusals, refused } = rollout;
  const box = make('div', undefined, 'refusal');
  const hosts = rollout.applied + refused + rollout.waiting + rollout.pinned;
  const more = refused > refusals.length ? ` and ${number(refused - refusals.length)} more` : '';
  const names = refusals.length === 0 ? 'A host' : refusals.map((refusal) => refusal.host).join(', ') + more;
  box.append(make('strong', `${names} refused ${pathText(rollout)}`),
    ` \u2013 ${number(refused)} of ${number(hosts)} hosts`);
  const [first] = refusals;
  if (!first) {
    box.append(make('div', 'Run quorumctl rollout status / for the hosts and their reasons.', 'soft'));
    return box;
  }
  box.append(make('pre', first.output?.join('\n') ??
    'The reason may quote files that are not public. Run quorumctl rollout status to see it.'));
  const runs = first.version_zxid ? `; it still runs zxid ${first.version_zxid}` : '';
  const status = first.exit_status ? `exit status ${first.exit_status}` : 'no command ran';
  box.append(make('div', `${first.host}, ${dateTime(first.time_ms)} UTC: ${status}${runs}`, 'soft'));
  return box;
}

/** Each state that has hosts gets a visible part, even one host of thousands. An unhealthy host counts only as that. */
function hostBar(rollout) {
  const bar = make('div', undefined, 'bar');
  const known = rollout.unhealthy_states;
  let unknown = Object.values(known).reduce((rest, count) => rest - count, rollout.unhealthy); // of paths that are not public
  const parts = HOST_STATES.map(([state, name]) => {
    const count = rollout[state] - (known[state] ?? 0);
    const guessed = Math.min(count, unknown);
    unknown -= guessed;
    return [state, name, count - guessed];
  });
  for (const [state, name, count] of [['unhealthy', 'bad unhealthy', rollout.unhealthy], ...parts].filter(([, , hosts]) => hosts > 0)) {
    const part = bar.appendChild(make('span', undefined, name));
    part.style.flexGrow = count;
    part.title = `${state}: ${number(count)}`;
  }
  return bar;
}

function missingHosts(rollout, state, name) {
  const names = hostNames(rollout, state);
  if (!names) return [];
  const line = make('p');
  line.append(make('span', `${rollout.path ?? '(other paths)'}, ${state}: `, name), names);
  return [line];
}

function versionText(version) {
  const text = make('span', [version.restores_zxid && `a rollback to zxid ${version.restores_zxid}`, version.note].filter(Boolean).join(': '));
  if (version.stop_cause) text.append(make('div', `Its deploy stopped: ${version.stop_cause}`, 'risk'));
  return text.textContent && text;
}

function showVersions(rollouts) {
  const undated = (v) => make('span', v.zxid ? HIDDEN : '(not in the history)', 'soft');
  table('versions', [
    ['path', path, 'text'],
    ['hosts', (v) => make('b', number(v.hosts)), 'number'],
    ['zxid', (v) => v.zxid && v.zxid.toString(), 'number'],
    ['time (UTC)', (v) => v.time_ms ? dateTime(v.time_ms) : undated(v)],
    ['note', versionText, 'text'],
  ], rollouts.flatMap((r) => r.versions.map((version) => ({ ...version, path: r.path }))), 'No online host runs a public path.');
}

function showRollouts(status) {
  const rollouts = [...status.rollouts].sort((a, b) => needsHelp(b) - needsHelp(a) || (a.path < b.path ? -1 : 1));
  const count = ([state, name]) => [state, (r) => r[state] ? make('b', number(r[state]), name) : '', 'number'];
  const only = (r) => r.pin.only === PIN_NOBODY ? '(stages)' : r.pin.only || HIDDEN;
  const pin = (r) => r.pin && only(r);
  update(byId('refusals'), ...rollouts.filter((r) => r.refused > 0).map(refusalBox),
    ...rollouts.filter((r) => r.unhealthy > 0).map(unhealthyBox));
  update(byId('deploys'), ...firstOf(rollouts.filter((r) => r.deploy), (r) => deployBox(r, status.time_ms), 'more deploy'),
    ...firstOf(rollouts.filter((r) => r.failed_deploy?.latest && !r.deploy), failureBox, 'more failed deploy'));
  byId('has-rollouts').hidden = rollouts.length === 0;
  table('rollouts', [
    ['path', (r) => r.path === null ? '(other paths)' : opener(r.path), 'text'],
    ['zxid', (r) => r.zxid?.toString(), 'number'],
    ['hosts', hostBar],
    ...HOST_STATES.map(count),
    ...TROUBLES.filter(([state]) => rollouts.some((r) => r[state] > 0)).map(count),
    ...rollouts.some(pin) ? [['only for', pin, 'text'], ['since (UTC)', (r) => r.pin && dateTime(r.pin.time_ms).slice(0, 16)]] : [],
  ], rollouts, '');
  showVersions(rollouts);
  const named = [...TROUBLES, ['waiting', 'risk'], ['away', 'soft']];
  update(byId('missing'), ...rollouts.flatMap((r) => named.flatMap(([state, name]) => missingHosts(r, state, name))),
    ...firstOf(rollouts.filter((r) => r.failed_deploy?.latest === false),
      (r) => make('p', `${r.path}, an earlier deploy failed: ${failureText(r)}`, 'soft'), 'more earlier failure'));
}

/** Splits the writer of a change or a node into host, user id and program. */
const writer = (row) => row.writer.match(/^(\S*) (\S*) (.*)$/)?.slice(1) ?? ['(the ensemble)'];

function historyBlock(history) {
  const block = make('div');
  const name = (c) => c.to === undefined ? opener(c.path) : opener(c.to, `${c.path} \u2192 ${c.to}`);
  block.appendChild(make('h3')).append(opener(history.path),
    make('span', `${bytes(history.bytes)} of ${bytes(history.bytes_max)}, since ${dateTime(history.since_ms)}`, 'soft'));
  block.dataset.key = history.path;
  block.appendChild(make('div', undefined, 'scroll')).append(makeTable([
    ['time', (c) => dateTime(c.time_ms)],
    ['zxid', (c) => c.zxid.toString(), 'number'],
    ['host', (c) => writer(c)[0], 'text'],
    ['user id', (c) => writer(c)[1], 'number'],
    ['program', (c) => writer(c)[2], 'text'],
    ['change', (c) => c.event],
    ['path', name, 'text'],
    ...history.changes.some((c) => c.note) ? [['note', (c) => c.note, 'text']] : [],
  ], history.changes, 'No recent change is public.'));
  if (history.more) block.append(note(`Older changes are not shown. Run quorumctl log ${history.path}.`));
  return block;
}

async function showHistories() {
  const blocks = [];
  let after = 0;
  for (let pages = 0; after !== undefined && pages < HISTORY_PAGES; pages++) {
    const page = await ask(`histories?after=${after}`);
    blocks.push(...page.histories.map(historyBlock));
    after = page.after;
  }
  if (after !== undefined) blocks.push(make('p', `Only the first ${blocks.length} directories are shown.`, 'soft'));
  byId('has-histories').hidden = blocks.length === 0;
  update(byId('histories'), ...blocks);
}

let shown = null; // the last answer

async function refresh() {
  const status = await ask('status').catch(() => null);
  document.body.className = status?.health ? '' : 'stale';
  if (!status?.health) {
    showHealth('this replica does not answer', 'bad', shown ? [`the figures below are from ${clockTime(shown.time_ms)} UTC`] : []);
    document.title = '! quorumfs';
    return;
  }
  const { state, reasons } = status.health;
  shown = status;
  showHealth(...STATES[state], [status.refusal, ...reasons.map((reason) => reason.text)].filter(Boolean));
  update(byId('facts'), `replica ${status.replica}, ${number(status.nodes)} nodes, ` +
    `${bytes(status.data_bytes)}, connections: ${number(status.connections)}, version ${status.version}`);
  document.title = `${state === 'works' && !status.rollouts.some(needsHelp) ? '' : '! '}quorumfs ${status.replica}`;
  showMembers(status);
  showSpace(status);
  showActivity(status);
  showLists(status);
  showRollouts(status);
  for (const show of [showHosts, showHistories, browse]) await show().catch(() => {}); // The next refresh tries again.
}

/** The buttons of a path: each directory on the way. */
function showWay(where) {
  const parts = where.split('/').filter((part) => part !== '');
  const way = [opener('/', '/')];
  parts.forEach((part, i) => {
    if (i > 0) way.push('/');
    way.push(opener(`/${parts.slice(0, i + 1).join('/')}`, part));
  });
  update(byId('way'), ...way);
}

/** Compares two lists of lines by their longest common subsequence. Returns [mark, line] for each; a mark is ' ', '-' or '+'. */
function compareLines(before, after) {
  let head = 0;
  let tail = 0;
  const shorter = Math.min(before.length, after.length);
  while (head < shorter && before[head] === after[head]) head++;
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  const a = before.slice(head, before.length - tail);
  const b = after.slice(head, after.length - tail);
  const marked = (mark, lines) => lines.map((line) => [mark, line]);
  const middle = [];
  let i = 0;
  let j = 0;
  if (a.length * b.length <= COMPARISONS_MAX) {
    // common[x][y] is the number of lines that a from x on and b from y on have in common.
    const common = Array.from({ length: a.length + 1 }, () => new Uint16Array(b.length + 1));
    for (let x = a.length - 1; x >= 0; x--) {
      for (let y = b.length - 1; y >= 0; y--) common[x][y] = a[x] === b[y] ? common[x + 1][y + 1] + 1 : Math.max(common[x + 1][y], common[x][y + 1]);
    }
    while (i < a.length && j < b.length) {
      if (a[i] === b[j]) middle.push([' ', a[i++]]), j++;
      else middle.push(common[i + 1][j] >= common[i][j + 1] ? ['-', a[i++]] : ['+', b[j++]]);
    }
  }
  return marked(' ', before.slice(0, head))
    .concat(middle, marked('-', a.slice(i)), marked('+', b.slice(j)), marked(' ', before.slice(before.length - tail)));
}

/** The changed lines and their neighbours. */
function differenceBlock(before, after) {
  const split = (text) => text.match(/[^\n]*\n|[^\n]+/g) ?? [];
  const lines = compareLines(split(before), split(after));
  const isShown = (i) => lines.slice(Math.max(0, i - CONTEXT_LINES), i + CONTEXT_LINES + 1).some(([mark]) => mark !== ' ');
  const block = make('pre');
  lines.forEach(([mark, line], i) => {
    if (isShown(i)) block.append(make('div', `${mark} ${line}`, { '-': 'removed', '+': 'added' }[mark]));
    else if (i === 0 || isShown(i - 1)) block.append(make('div', '\u22ef', 'soft'));
  });
  return block;
}

function writerText(row) {
  const [host, user, program] = writer(row);
  return program === undefined ? host : `${program} on ${host}${user === '-' ? '' : `, user ${user}`}`;
}

function difference(node) {
  const change = node.last_change;
  const isWhole = (version) => version.data !== null && version.shown_bytes === version.bytes;
  const title = make('h3', 'Last difference');
  title.append(make('span', `zxid ${change.zxid}, ${dateTime(change.time_ms)} UTC, ${writerText(change)}`, 'soft'));
  const remark = (text) => [title, make('span', text, 'soft')];
  if (change.is_new) return remark('This change gave the file its name.');
  if (change.data === undefined) return remark('The earlier version is not public, or no longer in the history.');
  if (!isWhole(node) || !isWhole(change)) return remark('The file is binary or too large for this page. Run quorumctl diff.');
  return change.data === node.data ? remark('The content stayed the same.') : [title, differenceBlock(change.data, node.data)];
}

const isDirectory = (node) => node.kind === 'directory' || node.total.nodes > 0 || node.total.is_partial;
const atLeast = (node, text) => `${node.total.is_partial ? '\u2265\u00a0' : ''}${text}`;
const isUnknown = (node) => node.total.is_partial && node.total.nodes === 0;
const size = (node) => isUnknown(node) ? 'unknown' : atLeast(node, bytes(node.total.bytes));

/** The limits of a directory's own quota, with the share that is used. */
function quota(node) {
  const bounds = [[node.total.bytes, node.quota?.bytes_max, bytes], [node.total.nodes, node.quota?.nodes_max, (max) => counted(max, 'node')]]
    .filter(([, max]) => max > 0);
  const text = bounds.map(([used, max, format]) => `${Math.floor(100 * used / max)}\u00a0% of ${format(max)}`).join(', ');
  return text && make('span', text, bounds.some(([used, max]) => used >= 0.9 * max) ? 'risk' : '');
}

/** Removes empty names, `.` and `..`. Returns null if the path leaves the tree. */
function plainPath(text) {
  const names = [];
  for (const name of text.split('/')) {
    if (name === '..' && names.length === 0) return null;
    if (name === '..') names.pop(); else if (name !== '' && name !== '.') names.push(name);
  }
  return `/${names.join('/')}`;
}

/** An absolute target is a path on the hosts, whose mount points the replica does not know. */
function linkTarget(node) {
  if (node.data === null) return HIDDEN;
  const where = !node.data.startsWith('/') && plainPath(`${node.path}/../${node.data.replaceAll('\\', '\\x5c')}`);
  return where ? opener(where, node.data) : `${node.data} (a path on each host)`;
}

function nodeFacts(node) {
  return [
    ['link to', node.kind === 'link' && linkTarget(node)],
    ['owner', `${node.uid}:${node.gid}`],
    ['mode', node.mode],
    ['size', node.total.nodes > 0 ? `${size(node)} in ${atLeast(node, counted(node.total.nodes, 'node'))}` : size(node)],
    ['quota', quota(node)],
    ['version', (!isDirectory(node) || node.bytes > 0) && number(node.version)],
    ['modified', `${dateTime(node.changed_ms)} UTC`],
    ['last writer', node.writer && `${writerText(node)}, ${dateTime(node.written_ms)} UTC`],
  ].filter(([, value]) => value).map(([title, value]) => {
    const fact = make('div');
    fact.append(make('dt', title));
    fact.appendChild(make('dd')).append(value);
    return fact;
  });
}

let browsed = null; // what the tree shows: { where, node, children, isCut, listedMs, listedZxid }

function showChildren() {
  const { node, children, isCut } = browsed;
  const filter = byId('child-filter');
  const part = filter.value.toLowerCase();
  filter.hidden = children.length <= FOLDED_ROWS && part === '';
  if (node.error) {
    table('children', [], [], `${browsed.where}: ${node.error}`);
    return;
  }
  const below = node.path === '/' ? '/' : `${node.path}/`;
  const none = children.length > 0 ? 'No name matches.' : node.is_readable ? 'This directory is empty.' : 'The children of this node are not public.';
  table('children', [
    ['name', (c) => opener(below + c.name, c.name), 'text'],
    ['kind', (c) => c.kind],
    ['owner', (c) => `${c.uid}:${c.gid}`],
    ['mode', (c) => c.mode],
    ['size', size, 'number'],
    ['nodes', (c) => isDirectory(c) && !isUnknown(c) && atLeast(c, number(c.total.nodes)), 'number'],
    ...children.some(quota) ? [['quota', quota, 'text']] : [],
  ], children.filter((c) => c.name.toLowerCase().includes(part)), isDirectory(node) ? none : '',
  { notes: [isCut && `This page lists only ${number(children.length)} of the children. Run quorumctl ls for all of them.`] });
}

function showNode(node) {
  const isLink = node.kind === 'link';
  const isCut = node.data !== null && node.shown_bytes < node.bytes;
  byId('data').hidden = node.error !== undefined || !node.bytes || isLink;
  update(byId('node'), ...node.error ? [] : nodeFacts(node));
  update(byId('difference'), ...node.last_change && !isLink ? difference(node) : []);
  if (node.error) return;
  update(byId('data'), node.data ?? `${number(node.bytes)} bytes, not shown: the data is binary or not public`,
    ...isCut ? [note(`Only the first ${number(node.shown_bytes)} of ${number(node.bytes)} bytes are shown.`)] : []);
}

/** The path in the page's address. */
function addressedPath() {
  const text = new URLSearchParams(`path=${location.hash.slice(1).replace(/[+&]/g, encodeURIComponent)}`).get('path');
  return plainPath(text) ?? text;
}

/** Reads the pages after the first. The replica lists children in the order of a hash, so only all pages can be sorted. */
async function listChildren(where, node) {
  const pages = [node];
  while (pages.at(-1).after && pages.length < CHILD_PAGES && where === addressedPath()) {
    pages.push(await ask(`tree?path=${encodeURIComponent(where)}&after=${pages.at(-1).after}`));
  }
  const children = pages.flatMap((page) => page.children ?? []).sort((a, b) => compareNames(a.name, b.name));
  return { children, isCut: Boolean(pages.at(-1).after || pages.at(-1).error), listedMs: Date.now() };
}

/** A large directory that keeps changing is read again after a millisecond for each child. */
function isListed(where, node) {
  if (browsed?.where !== where || !node.after || !browsed.node.after) return false;
  const age = Date.now() - browsed.listedMs;
  return age < RELIST_MS && (node.children_zxid === browsed.listedZxid || age < browsed.children.length);
}

let isAddressNew = location.hash !== ''; // the tree has not been scrolled into view for it yet

async function browse() {
  const where = addressedPath();
  const node = await ask(`tree?path=${encodeURIComponent(where)}`);
  const listing = isListed(where, node) ? browsed : { ...await listChildren(where, node), listedZxid: node.children_zxid };
  if (where !== addressedPath()) return;
  if (where !== browsed?.where) {
    byId('child-filter').value = '';
    limits.delete('children');
  }
  const hasNewList = listing !== browsed;
  browsed = { ...listing, where, node };
  showWay(where);
  showNode(node);
  if (hasNewList) showChildren();
  if (isAddressNew) byId('tree').scrollIntoView(); // Without the node, the page may be too short to scroll that far.
  isAddressNew = false;
}

function followAddress() {
  isAddressNew = true;
  browse().catch(() => {}); // The next refresh tries again.
}

async function keepFresh() {
  await refresh().finally(() => setTimeout(keepFresh, REFRESH_MS));
}

byId('host-filter').addEventListener('input', showFleet);
byId('child-filter').addEventListener('input', showChildren);
window.addEventListener('hashchange', followAddress);
window.addEventListener('resize', () => shown && showActivity(shown));
keepFresh();
