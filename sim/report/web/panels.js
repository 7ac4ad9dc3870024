// The words around the picture: verdict, counts, summary, finding, order, facts.
function panels() {
  document.body.className = D.verdict === 'ok' ? 'green' : 'red';
  $('badge').textContent = D.verdict === 'ok' ? 'passed' : 'failed';
  $('title').textContent = D.title;
  const n = D.count;
  // Counted from what is drawn, and what was left out of it.
  const leaderTerms = new Set(roles.filter(r => r.state === 'leader').map(r => r.term));
  const counted = [['operations', ops.length + D.left_out.operations, 'operations'], ['faults', faults.length + D.left_out.faults, 'faults'],
    ['leader-changes', Math.max(leaderTerms.size - 1, 0), 'leader changes'], ['installs', n.installs, 'snapshots installed'], ['messages', n.messages, 'messages']];
  for (const [id, value, name] of counted) $('counts').append(el('div', {}, el('dt', {}, name), el('dd', { 'data-count': id }, String(value))));
  summaryPanel();
  findingPanel();
  orderPanel();
  factsPanel();
  legendPanel();
  helpPanel();
}

function lineItem(l) {
  const main = focus && l.op >= 0 && l.op === focus.main;
  const go = () => {
    const it = byIndex.has(l.op) ? { what: 'op', i: byIndex.get(l.op) } : l.fault >= 0 ? { what: 'fault', i: faults.findIndex(f => f.index === l.fault) } : null;
    if (it && it.i >= 0) choose(it, true);
    else { chosen = null; details(); const w = Math.min(view.to - view.from, 2e9); show(l.at - w / 2, l.at + w / 2); }
  };
  return el('li', { class: l.kind + (main ? ' main' : ''), 'data-op': l.op }, el('button', { onclick: go }, el('time', {}, (l.at / 1e9).toFixed(6)), l.text));
}

function summaryPanel() {
  $('summary').append(...lines.map(lineItem));
  if (!lines.length) $('summary').append(el('li', { class: 'empty' }, 'No events.'));
  if (D.left_out.lines) $('summary').append(el('li', { class: 'empty' }, `${D.left_out.lines} more lines are omitted.`));
}

function markStory() {
  for (const li of document.querySelectorAll('.lines li')) li.classList.toggle('here', !!chosen && chosen.what === 'op' && Number(li.dataset.op) === ops[chosen.i].i);
}

function findingPanel() {
  const box = $('finding'), d = D.diagnosis;
  if (!d) {
    const checks = list(D.checks).filter(c => c.of > 0).map(c => `${c.name} (${c.of})`).join(', ');
    box.append(el('p', { class: 'first' }, el('strong', {}, 'No violations found')), el('p', {}, `All checkers passed: ${checks}.`));
    return;
  }
  box.append(el('p', { class: 'first' }, el('strong', {}, d.anomaly + ': '), d.statement), el('p', { class: 'property' }, d.guarantee));
  for (const [heading, items] of [['Evidence', d.evidence], ['Preceding faults and events', d.lead_up]]) {
    if (items) $('told').append(el('div', {}, el('h2', {}, heading), el('ol', { class: 'lines' }, ...items.map(lineItem))));
  }
}

function orderPanel() {
  if (!D.order) return;
  const box = $('order'), shownFirst = 12, o = D.order, placed = list(o.placed);
  box.hidden = false;
  box.append(el('h2', {}, 'Linearizability violation'),
    el('p', {}, `The longest valid ordering of the operations on ${o.key} covers ${o.before + placed.length} of ${o.of}. The timeline shows it as a dotted path, with each operation at its earliest possible point.`));
  const row = (p, n, cls) => el('li', { class: cls }, el('button', { onclick: () => { if (byIndex.has(p.i)) { choose({ what: 'op', i: byIndex.get(p.i) }, true); $('picture').scrollIntoView({ block: 'nearest' }); } } },
    el('span', { class: 'n' }, n), el('span', { class: 't' }, (p.at / 1e9).toFixed(6)), el('span', {}, p.text), el('span', { class: 's' }, p.state)));
  const ol = el('ol'), from = Math.max(placed.length - shownFirst, 0);
  const fill = first => ol.replaceChildren(...placed.slice(first).map((p, k) => row(p, String(o.before + first + k + 1), 'yes')));
  if (from > 0) {
    const more = el('button', { class: 'more', onclick: () => { fill(0); more.remove(); } }, `show ${from} earlier operations`);
    box.append(more);
  }
  fill(from);
  box.append(ol, el('h3', {}, 'Operations that cannot come next'), el('ol', {}, ...list(o.next).map(p => row(p, '✕', 'no'))));
  if (o.before) box.append(el('p', { class: 'empty' }, `The first ${o.before} operations are omitted.`));
}

function factsPanel() {
  const left = D.left_out, lack = [];
  if (left.messages) lack.push(`${left.messages} of ${D.count.messages} messages`);
  if (left.operations) lack.push(`${left.operations} of ${D.count.operations} operations`);
  if (left.faults) lack.push(`${left.faults} faults`);
  if (left.steps) lack.push(`${left.steps} changes of the applied and commit indexes`);
  if (left.lines) lack.push(`${left.lines} summary lines`);
  const checks = el('table', {}, ...list(D.checks).map(c => el('tr', {}, el('td', {}, c.name), el('td', { class: c.verdict === 'ok' ? '' : 'badtext' }, c.verdict), el('td', {}, `${c.of} checked`))));
  $('facts').append(el('div', { class: 'cols' },
    el('div', {}, el('h2', {}, 'Checks'), list(D.checks).length ? checks : el('p', { class: 'empty' }, 'No checkers were run.')),
    el('div', {}, el('h2', {}, 'Configuration'), ...list(D.facts).concat(list(D.plan)).map(f => el('p', {}, f))),
    el('div', {}, el('h2', {}, 'Reproducing this run'), el('p', {}, D.replay || 'This run cannot be replayed.'), el('p', {}, `recorded with module ${D.module} at simulator commit ${D.commit || 'unknown'}`),
      el('h2', { style: 'margin-top:14px' }, 'Omitted data'), el('p', { 'data-left-out': lack.length }, lack.length ? lack.join(', ') + '. Data farthest from the finding is omitted first.' : 'None.'))));
}

function legendPanel() {
  const svg = (...paths) => {
    const ns = 'http://www.w3.org/2000/svg', s = document.createElementNS(ns, 'svg');
    s.setAttribute('width', 20); s.setAttribute('height', 12);
    for (const [tag, attrs] of paths) { const p = document.createElementNS(ns, tag); for (const [k, v] of Object.entries(attrs)) p.setAttribute(k, v); s.append(p); }
    return s;
  };
  const box = (fill, line, dash) => svg(['rect', { x: 1, y: 1, width: 18, height: 10, fill: fill, stroke: line, 'stroke-dasharray': dash || '' }]);
  const stroke = (color, dash) => svg(['path', { d: 'M1 1L19 11', stroke: color, 'stroke-width': 1.8, 'stroke-dasharray': dash || '' }]);
  const add = (icon, text) => $('legend').append(el('span', {}, icon, text));
  add(box('var(--leader)', 'none'), 'leader'); add(box('var(--candidate)', 'none'), 'candidate'); add(box('var(--follower)', 'none'), 'follower');
  add(svg(['path', { d: 'M0 6H7M3 2L11 10M11 2L3 10M13 6H20', stroke: 'var(--ink)', 'stroke-width': 1.6 }]), 'crash');
  add(svg(['path', { d: 'M1 10H9V3H19', stroke: 'var(--applied)', fill: 'none', 'stroke-width': 2 }]), 'applied');
  add(svg(['path', { d: 'M1 10H9V3H19', stroke: 'var(--commit)', fill: 'none', 'stroke-width': 1.4, 'stroke-dasharray': '3 2' }]), 'commit');
  add(svg(['path', { d: 'M10 1L15 6L10 11L5 6Z', fill: 'var(--install)' }]), 'snapshot'); add(box('var(--faultsoft)', 'var(--fault)'), 'fault');
  add(box('var(--write)', 'var(--write)'), 'write'); add(box('var(--read)', 'var(--readline)'), 'read'); add(box('var(--fail)', 'var(--failline)'), 'rejected');
  add(box('none', 'var(--unknown)', '2 2'), 'unknown');
  for (const g of groups) {
    if (!groupOf.includes(groups.indexOf(g))) continue;
    const b = el('button', { 'aria-pressed': 'true', title: 'show or hide', onclick: () => {
      if (off.has(g.id)) off.delete(g.id); else off.add(g.id);
      b.setAttribute('aria-pressed', String(!off.has(g.id))); redraw();
    } }, stroke(`var(${g.color})`), g.name);
    $('legend').append(b);
  }
  if (messages.length) add(stroke('var(--held)', '4 2'), 'delayed or lost');
}

function helpPanel() {
  const keys = [['← →', 'move earlier or later'], ['+ −', 'zoom in or out (also ↑ ↓ and the mouse wheel)'], ['Home', 'show the entire run'], ['End', 'go to the finding'],
    ['N, shift N', 'next or previous operation (on the key of the finding, if any)'], ['F, shift F', 'next or previous fault'], ['L, shift L', 'next or previous leader change'],
    ['/', 'search for a key, value, client (client 4), member (m2), fault, or operation; Enter goes to the next match'], ['Esc', 'clear the selection'], ['?', 'show this help']];
  $('help').append(el('h2', {}, 'Keyboard shortcuts'), el('table', {}, ...keys.map(([k, t]) => el('tr', {}, el('td', {}, ...k.split(', ').flatMap((one, i) => i ? [' ', el('kbd', {}, one)] : [el('kbd', {}, one)])), el('td', {}, t)))),
    el('p', {}, 'Drag to pan, scroll or pinch to zoom, and click for details. Hover over the timeline to see the role of each member at that time on the left.'),
    el('form', { method: 'dialog' }, el('button', {}, 'close')));
}

function statusLine() {
  const parts = [`${seconds(Math.max(view.from, 0), 3)} to ${seconds(Math.min(view.to, until), 3)}`];
  parts.push(`${visible.length} messages drawn` + (drawMessages.hidden ? `, ${drawMessages.hidden} heartbeats and responses hidden (zoom in to see them)` : ''));
  if (D.left_out.messages) parts.push(`${D.left_out.messages} messages omitted`);
  if (D.left_out.operations) parts.push(`${D.left_out.operations} operations omitted`);
  $('status').textContent = parts.join(' · ');
}
