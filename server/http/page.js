// SPDX-License-Identifier: Apache-2.0
//
// Fills page.html from /status, /histories and /tree. Whatever a user has named or written is set as text, never as HTML.
'use strict';

const REFRESH_MS = 5000;
const AGAIN_MS = 100;
const TRIES = 10;
const ANSWER_MS = 4000;
const PLOT_MS = 10 * 60 * 1000;
const TICK_MS = 2 * 60 * 1000;
const PLOT_HEIGHT = 110;
const STATES = { works: ['works', 'good'], at_risk: ['at risk', 'risk'], no_changes: ['no changes', 'bad'] };
const HOST_STATES = [['applied', 'good'], ['refused', 'bad'], ['waiting', 'risk'], ['pinned', 'pinned'], ['away', 'soft']];
const HISTORY_PAGES = 20;
const HIDDEN = '(not public)';

const byId = (id) => document.getElementById(id);
const number = (value) => value.toLocaleString('en');
/** Hours and minutes in UTC, as in the replica's own sentences and in its log. */
const clockTime = (ms) => new Date(ms).toISOString().slice(11, 16);
const dateTime = (ms) => new Date(ms).toISOString().slice(0, 19).replace('T', ' ');
/** Decimal, as quorumctl shows it. */
const sessionId = (id) => BigInt(id).toString();

function bytes(count) {
  const units = ['KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'];
  let value = count / 1024;
  let unit = 0;
  for (; value >= 1024; unit++) value /= 1024;
  return `${value.toFixed(unit > 0 && value < 10 ? 1 : 0)} ${units[unit]}`;
}

function clockError(ms) {
  const size = Math.abs(ms);
  if (size < 1000) return 'right';
  const [step, name] = [[86400000, 'days'], [3600000, 'h'], [60000, 'min']].find(([unit]) => size >= 2 * unit) ?? [1000, 's'];
  return `${Math.round(size / step)} ${name} ${ms > 0 ? 'ahead' : 'behind'}`;
}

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

/** Shows rows as a table. A column is [title, function of a row that gives text or an element, class]. */
function table(id, columns, rows, none) {
  fillTable(byId(id), columns, rows, none);
}

function fillTable(place, columns, rows, none) {
  if (rows.length === 0) {
    place.replaceChildren(make('span', none, 'soft'));
    return;
  }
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
  }
  place.replaceChildren(body);
}

function shape(tag, attributes, text) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  if (text !== undefined) element.textContent = text;
  return element;
}

/** A line and a label for every second minute; `x` places a time. Labels that would stick out are left away. */
function timeAxis(now, x, width) {
  const shapes = [shape('line', { x1: 0, x2: width, y1: PLOT_HEIGHT, y2: PLOT_HEIGHT })];
  for (let tick = now - now % TICK_MS; tick > now - PLOT_MS; tick -= TICK_MS) {
    const at = x(tick);
    shapes.push(shape('line', { x1: at, x2: at, y1: 0, y2: PLOT_HEIGHT + 4 }));
    if (at > 12 && at < width - 12) shapes.push(shape('text', { x: at, y: PLOT_HEIGHT + 17, 'text-anchor': 'middle' }, clockTime(tick)));
  }
  return shapes;
}

/** A line for each of two series, both in the same scale. The right edge is now. */
function plot(id, status, first, second) {
  const image = byId(id);
  const width = image.clientWidth;
  const { past, time_ms: now } = status;
  const highest = Math.max(1, ...past.flatMap((step) => [step[first], step[second]]));
  const x = (time) => width * (1 - (now - time) / PLOT_MS);
  const point = (value, i) => `${x(now - (past.length - 1 - i) * status.step_s * 1000)},${PLOT_HEIGHT - (PLOT_HEIGHT - 4) * value / highest}`;
  image.replaceChildren(...timeAxis(now, x, width), ...[[first, 'a'], [second, 'b']].map(([at, name]) =>
    shape('polyline', { class: name, points: past.map((step, i) => point(step[at], i)).join(' ') })));
  return highest;
}

const path = (row) => row.path === null ? HIDDEN : opener(row.path);

function opener(where, text) {
  const button = make('button', text ?? where);
  button.addEventListener('click', () => { location.hash = encodeURIComponent(where); });
  return button;
}

function showHealth(text, name, reasons) {
  byId('health').className = name;
  byId('state').textContent = text;
  byId('reasons').replaceChildren(...reasons.map((reason) => make('li', reason)));
}

function showMembers(status) {
  const has = (m, kind) => status.health.reasons.some((reason) => reason.member === m.id && reason.kind === kind);
  const figure = (m, kind, text) => {
    if (text === null) return m.is_up ? make('span', 'not reported', 'soft') : '';
    return make('span', text, has(m, kind) ? 'risk' : '');
  };
  table('members', [
    ['id', (m) => `${m.id}${m.is_self ? ' (this one)' : ''}`],
    ['role', (m) => m.role],
    ['state', (m) => make('span', m.is_up ? 'connected' : 'unreachable', m.is_up ? 'good' : 'bad')],
    ['disk free', (m) => figure(m, 'disk', m.disk_bytes === null ? null : `${bytes(m.disk_free_bytes)} of ${bytes(m.disk_bytes)}`)],
    ['clock', (m) => figure(m, 'clock', m.clock_ahead_ms === null ? null : clockError(m.clock_ahead_ms))],
    ['lag', (m) => m.lag < 0 ? '' : figure(m, 'behind', number(m.lag)), 'number'],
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
  const rate = plot('rate', status, 0, 1);
  const time = plot('time', status, 2, 3);
  byId('rates').textContent = last ? `now ${number(Math.round(last[0]))} and ${number(Math.round(last[1]))}, top ${number(Math.round(rate))}` : '';
  byId('times').textContent = last ? `now ${last[2]} and ${last[3]}, top ${time}` : '';
}

function showLists(status) {
  const clients = new Map(status.sessions.map((session) => [session.id, session]));
  const holder = (lock) => clients.get(lock.session)?.host || `session ${sessionId(lock.session)}`;
  table('locks', [
    ['node', path, 'text'],
    ['kind', (l) => l.kind],
    ['state', (l) => l.waits ? 'waits' : 'holds'],
    ['who', holder, 'text'],
  ], status.locks ?? [], 'No locks are held.');
  table('sessions', [
    ['host', (s) => s.host || '(unknown)', 'text'],
    ['program', (s) => s.program, 'text'],
    ['address', (s) => s.address ?? 'at another replica', 'text'],
    ['changes', (s) => number(s.changes), 'number'],
    ['session', (s) => sessionId(s.id)],
    ['ephemeral nodes', (s) => number(s.ephemerals), 'number'],
    ['locks', (s) => number(s.locks), 'number'],
  ], status.sessions, 'There are no clients.');
  table('slow', [
    ['change', (c) => c.operation],
    ['node', path, 'text'],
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

/** A box for the hosts that refused a path: their names and the reason of the first one. */
function refusalBox(rollout) {
  const { refusals, refused } = rollout;
  const box = make('div', undefined, 'refusal');
  const hosts = rollout.applied + refused + rollout.waiting + rollout.pinned;
  const more = refused > refusals.length ? ` and ${number(refused - refusals.length)} more` : '';
  const names = refusals.length === 0 ? 'A host' : refusals.map((refusal) => refusal.host).join(', ') + more;
  box.append(make('strong', `${names} refused ${rollout.path ?? 'a path that is not shown here'}`),
    ` \u2013 ${number(refused)} of ${number(hosts)} hosts`);
  const [first] = refusals;
  if (!first) {
    box.append(make('div', 'Run quorumctl rollout status / for the hosts and their reasons.', 'soft'));
    return box;
  }
  box.append(make('pre', first.output?.join('\n') ??
    'The reason may quote files that are not public. Run quorumctl rollout status to see it.'));
  const runs = first.running_zxid ? `; it still runs zxid ${first.running_zxid}` : '';
  const status = first.exit_status ? `exit status ${first.exit_status}` : 'no command ran';
  box.append(make('div', `${first.host}, ${dateTime(first.time_ms)} UTC: ${status}${runs}`, 'soft'));
  return box;
}

/** Each state that has hosts gets a visible part, even one host of thousands. */
function hostBar(rollout) {
  const bar = make('div', undefined, 'bar');
  for (const [state, name] of HOST_STATES.filter(([key]) => rollout[key] > 0)) {
    const part = bar.appendChild(make('span', undefined, name));
    part.style.flexGrow = rollout[state];
    part.title = `${state}: ${number(rollout[state])}`;
  }
  return bar;
}

function showRollouts(status) {
  const rollouts = [...status.rollouts].sort((a, b) => (b.refused > 0) - (a.refused > 0) || (a.path < b.path ? -1 : 1));
  const count = ([state, name]) => [state, (r) => r[state] ? make('b', number(r[state]), name) : '', 'number'];
  const pin = (r) => r.pin && (r.pin.only || HIDDEN);
  byId('refusals').replaceChildren(...rollouts.filter((r) => r.refused > 0).map(refusalBox));
  byId('has-rollouts').hidden = rollouts.length === 0;
  table('rollouts', [
    ['path', (r) => r.path === null ? '(other paths)' : opener(r.path), 'text'],
    ['zxid', (r) => r.zxid?.toString(), 'number'],
    ['hosts', hostBar],
    ...HOST_STATES.map(count),
    ...rollouts.some(pin) ? [['only for', pin, 'text'], ['since (UTC)', (r) => r.pin && dateTime(r.pin.time_ms).slice(0, 16)]] : [],
  ], rollouts, '');
}

function historyBlock(history) {
  const block = make('div');
  const writer = (c) => c.writer.match(/^(\S*) (\S*) (.*)$/)?.slice(1) ?? ['(the ensemble)'];
  const name = (c) => c.to === undefined ? c.path : `${c.path ?? HIDDEN} \u2192 ${c.to ?? HIDDEN}`;
  block.appendChild(make('h3')).append(opener(history.path),
    make('span', `${bytes(history.bytes)} of ${bytes(history.bytes_max)}, since ${dateTime(history.since_ms)}`, 'soft'));
  fillTable(block.appendChild(make('div', undefined, 'scroll')), [
    ['time', (c) => dateTime(c.time_ms)],
    ['zxid', (c) => c.zxid.toString(), 'number'],
    ['host', (c) => writer(c)[0], 'text'],
    ['user id', (c) => writer(c)[1], 'number'],
    ['program', (c) => writer(c)[2], 'text'],
    ['change', (c) => c.event],
    ['path', name, 'text'],
  ], history.changes, 'No recent change is public.');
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
  byId('histories').replaceChildren(...blocks);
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
  byId('facts').textContent = `replica ${status.replica}, ${number(status.nodes)} nodes, ` +
    `${bytes(status.data_bytes)}, connections: ${number(status.connections)}, version ${status.version}`;
  document.title = `${state === 'works' && !status.rollouts.some((r) => r.refused) ? '' : '! '}quorumfs ${status.replica}`;
  showMembers(status);
  showSpace(status);
  showActivity(status);
  showLists(status);
  showRollouts(status);
  await showHistories().catch(() => {}); // The next refresh tries again.
}

/** The buttons of a path: each directory on the way. */
function showWay(where) {
  const parts = where.split('/').filter((part) => part !== '');
  const way = [opener('/', '/')];
  parts.forEach((part, i) => {
    if (i > 0) way.push('/');
    way.push(opener(`/${parts.slice(0, i + 1).join('/')}`, part));
  });
  byId('way').replaceChildren(...way);
}

async function browse() {
  const where = decodeURIComponent(location.hash.slice(1)) || '/';
  showWay(where);
  const node = await ask(`tree?path=${encodeURIComponent(where)}`);
  const data = byId('data');
  data.hidden = node.error !== undefined || !node.bytes;
  if (node.error) {
    table('children', [], [], `${where}: ${node.error}`);
    return;
  }
  data.textContent = node.data ?? `${number(node.bytes)} bytes, not shown: the data is binary or not public`;
  if (node.data !== null && node.shown_bytes < node.bytes) {
    data.append(make('p', `Only the first ${number(node.shown_bytes)} of ${number(node.bytes)} bytes are shown.`, 'soft'));
  }
  const below = where === '/' ? '/' : `${where}/`;
  node.children.sort((a, b) => a.name < b.name ? -1 : 1);
  table('children', [
    ['name', (c) => opener(below + c.name, c.name), 'text'],
    ['kind', (c) => c.kind],
    ['bytes', (c) => number(c.bytes), 'number'],
    ['children', (c) => c.children ? number(c.children) : '', 'number'],
  ], node.children, node.is_readable ? 'This node has no children.' : 'The children of this node are not public.');
  if (node.after) byId('children').append(make('p', `Only the first ${node.children.length} are shown.`, 'soft'));
}

window.addEventListener('hashchange', browse);
window.addEventListener('resize', () => shown && showActivity(shown));
browse();
refresh();
setInterval(refresh, REFRESH_MS);
