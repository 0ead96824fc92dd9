/* The page that a controller serves. It asks below v1/regent/, and follows v1/regent/events.
 *
 * All text goes through html``, which escapes it: names, notes and reasons are other people's. A view is a
 * function that returns the whole of it; show() changes only what differs, so that focus, selection, scroll
 * position and what was unfolded stay while the page is live. There is no inline style and no inline handler, so
 * that a strict policy holds. */
'use strict';
const $ = (selector, within = document) => within.querySelector(selector), main = $('#main');

/* -- text -- */

class Html { constructor(s) { this.s = s; } }
const escaped = v => v instanceof Html ? v.s : v == null || v === false ? '' :
	String(v).replace(/[&<>"']/g, c => `&#${c.charCodeAt()};`);
const html = (parts, ...values) => new Html(parts.reduce((all, part, i) =>
	all + [values[i - 1]].flat(9).map(escaped).join('') + part));

const clock = (t, seconds) => new Date(t * 1e3).toISOString().slice(11, seconds ? 19 : 16);
const day = t => new Date(t * 1e3).toISOString().slice(0, 10);
const when = t => day(t) === day(time()) ? clock(t) : `${day(t)} ${clock(t)}`;
const span = s => s < 90 ? `${Math.max(0, s | 0)} s` : s < 5400 ? `${Math.round(s / 60)} min` :
	s < 172800 ? `${Math.round(s / 3600)} h` : `${Math.round(s / 86400)} days`;
const many = (n, one, more = one + 's') => `${n.toLocaleString('en')} ${n === 1 ? one : more}`;
const words = t => t === 'undefined' ? 'no opinion' : t.replaceAll('_', ' ');

/* A number as its name suggests: p99_latency_ms, error_rate, request_rate. */
function say(name, v) {
	if (v == null) return '–';
	if (typeof v !== 'number') return typeof v === 'string' ? v : JSON.stringify(v);
	if (/_ms$/.test(name)) return `${Math.round(v)} ms`;
	if (/_rate$/.test(name) && name !== 'request_rate') return `${+(v * 100).toFixed(v < .1 ? 1 : 0)} %`;
	return String(+v.toPrecision(3));
}

const icon = (name, cls = '') =>
	html`<svg class="i ${cls}" aria-hidden="true"><use href="#${name.replace(' ', '')}"/></svg>`;
const cmd = c => html`<button class="cmd" data-copy="${c}" title="Copy"><code>${c}</code>${icon('copy')}</button>`;

function split(key) {
	const p = key.split('/'), circuit = p[2] === 'circuit';
	return { region: p[0], group: p[0] + '/' + p[1], name: p.slice(3).join('/'), circuit,
		kind: circuit ? 'circuit' : 'target' };
}

/* -- what the controller says -- */

const SILENT_S = 15, DEAD_S = 25; /* a comment comes every 10 s */
let now = null; /* its newest answer to `now` */
let ahead = 0; /* its clock before the browser's, in seconds */
let heard = Date.now(); /* when anything came of it */
let me = {}; /* who looks, and his role in each region */
const time = () => Date.now() / 1e3 + ahead;

const headers = more => {
	const token = sessionStorage.getItem('token');
	return token ? { ...more, Authorization: 'Bearer ' + token } : more;
};

function refused(status, text) {
	return Object.assign(new Error(text ?? `The controller answers ${status}`), { status });
}

async function ask(path, options = {}) {
	const answer = await fetch('v1/regent/' + path, { ...options, headers: headers(options.headers) });
	const said = await answer.json().catch(() => ({}));
	if (!answer.ok) throw refused(answer.status, said.error);
	heard = Date.now();
	return said;
}
const pathOf = key => key.split('/').map(encodeURIComponent).join('/');

function take(said) {
	now = { needs: [], marks: [], groups: [], ...said }; /* without a leader little is known */
	ahead = now.time - Date.now() / 1e3;
}

/* Server-sent events, read by hand: so a token can be sent, and comments show that the controller is there. */
async function follow(signal, tell) {
	const answer = await fetch('v1/regent/events', { signal, headers: headers() });
	if (!answer.ok) throw refused(answer.status);
	const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
	for (let text = ''; ;) {
		const { value, done } = await reader.read();
		if (done) return;
		heard = Date.now();
		const events = (text + value).split('\n\n');
		text = events.pop();
		for (const event of events) {
			const field = name => event.split('\n').find(l => l.startsWith(name + ': '))?.slice(name.length + 2);
			if (field('data')) tell(field('event'), JSON.parse(field('data')));
		}
	}
}

/* As long as the page is open. Where it may not follow, because enough others do, it asks now and then; and where nobody
 * sees it: a browser has six connections to a controller, for all its tabs and for pages that it could go back to. */
let stop = new AbortController;
document.addEventListener('visibilitychange', () => {
	if (document.hidden) stop.abort();
	else heard = Date.now(); /* nothing was expected meanwhile */
});
const pause = ms => new Promise(done => {
	setTimeout(done, ms);
	document.addEventListener('visibilitychange', done, { once: true });
});
async function live() {
	for (let wait = 500; ; await pause(wait)) {
		let told = false;
		const watch = setInterval(() => Date.now() - heard > DEAD_S * 1e3 && stop.abort(), 1e3);
		stop = new AbortController;
		try {
			if (!document.hidden) await follow(stop.signal, (kind, said) => { told = true; happened(kind, said); });
		} catch { /* it is asked again */ }
		clearInterval(watch);
		wait = told ? 500 : document.hidden ? 3e4 : Math.min(1e4, wait * 2);
		if (!told) await ask('now').then(said => happened('now', said), () => {});
	}
}

function happened(kind, said) {
	if (kind === 'now') take(said);
	else if (kind === 'decision' && said.key === view.key) view.stale = true;
	later();
}

/* -- charts -- */

/* Steps are rows [time, value, ...], each good until the next; null is a gap. As they are told they have seconds
 * after the beginning. */
const timed = (history, from) =>
	({ ...history, steps: (history.steps ?? []).map(([t, ...row]) => [from + t, ...row]) });

/* How far a time axis may reach, and how far apart its hours are, in seconds. */
const SPANS = { 120: 30, 600: 120, 3600: 600, 10800: 1800 }, SPAN_MAX = 10800;
const ALL_SPANS = { ...SPANS, 86400: 14400, 604800: 86400 }; /* of one object, whose older decisions are asked for */
const fitting = since => +(Object.keys(SPANS).find(s => time() - since < s) ?? SPAN_MAX);
/* The span that a time of long ago needs to be seen; else 0. */
const reaching = at => time() - at < SPAN_MAX || !at ? 0 : +(Object.keys(ALL_SPANS).find(s => time() - at < s) ?? 604800);
const spanName = s => s < 3600 ? `${s / 60} min` : s < 172800 ? `${s / 3600} h` : `${s / 86400} days`;

const px = v => v.toFixed(1);
const along = (from, to, width, left = 0) =>
	t => left + (Math.min(to, Math.max(from, t)) - from) / (to - from) * width;

/* The rows within a time, the first of them cut. */
function within(rows, from, to) {
	const first = rows.findLastIndex(r => r[0] <= from);
	return rows.slice(Math.max(0, first)).filter(r => r[0] < to).map(r => r[0] < from ? [from, ...r.slice(1)] : r);
}

/* [from, to, value] wherever of(row) is something. Pieces with the same value, `gap` apart at most, are one. */
function runs(rows, of, end, gap = 0) {
	const all = [];
	rows.forEach((row, i) => {
		const v = of(row), to = rows[i + 1]?.[0] ?? end, last = all.at(-1);
		if (v == null || v === false || v === '') return;
		if (last && last[2] === v && row[0] - last[1] <= gap) last[1] = to;
		else all.push([row[0], to, v]);
	});
	return all;
}

/* A line that moves only where the number changes: a path for each piece without a gap. */
function steps(rows, column, x, y, end) {
	const pieces = [];
	let to = null;
	for (const [a, b, v] of runs(rows, r => r[column], end)) {
		if (a !== to) pieces.push({ left: px(x(a)), d: `M${px(x(a))} ${px(y(v))}` });
		pieces.at(-1).d += `V${px(y(v))}H${px(x(b))}`;
		to = b;
	}
	return pieces;
}

/* The same of measured values, evenly spaced. */
function curve(values, x, y) {
	const pieces = [];
	values.forEach((v, i) => {
		if (v == null) return;
		if (values[i - 1] == null) pieces.push({ left: px(x(i)), d: `M${px(x(i))} ${px(y(v))}h.1` });
		else pieces.at(-1).d += `L${px(x(i))} ${px(y(v))}`;
	});
	return pieces;
}
const line = pieces => pieces.map(p => p.d).join('');
const area = (pieces, base) => pieces.map(p => `${p.d}V${px(base)}H${p.left}z`).join('');

/* A circuit: a hair while it is closed, a band while it is open, a tick above it for each try. */
const ribbon = (rows, x, y, end, height) => [
	{ state: 'closed', gap: 0, cls: 'shut', top: y + height - 2, h: 2 },
	{ state: 'open', gap: 60, cls: 'broken', top: y, h: height },
	{ state: 'half_open', gap: 0, cls: 'tries', top: y - 5, h: 4 },
].map(({ state, gap, cls, top, h }) => runs(rows, r => r[1] === state, end, gap).map(([a, b]) =>
	html`<rect class="${cls}" x="${px(x(a))}" width="${px(Math.max(1.5, x(b) - x(a)))}" y="${top}" height="${h}"/>`));

/* Replicas: what was there, what the policy asked for where that is not what was decided, and that. */
function replicas(rows, x, y, base, end) {
	const there = steps(rows, 3, x, y, end);
	return html`<path class="obs" d="${area(there, base)}"/><path class="top" d="${line(there)}"/>
${runs(rows, r => r[1] !== r[2] && r[1], end, 60).map(([a, b, v]) =>
		html`<path class="raw" d="M${px(x(a))} ${px(y(v))}H${px(Math.max(x(b), x(a) + 2))}"/>`)}
<path class="want" d="${line(steps(rows, 2, x, y, end))}"/>`;
}

const legend = more => html`<div class="leg"><span><svg><path class="raw" d="M0 6H22"/></svg>policy asked for</span>
<span><svg><path class="want" d="M0 6H22"/></svg>decided</span>
<span><svg><path class="obs" d="M0 1H22V12H0z"/></svg>there</span>${more}</div>`;

/* -- now -- */

const PAGE = 100, SIGN = { bundle: '▲', data: '▲', operator: '◆' };
const tone = ['bad', 'warn', 'pol'], bars = ['broken', 'unsure', 'onpurpose'];
const lists = new Map; /* objects by what was asked for, as far as it was */
const folded = new Map; /* groups that somebody opened or closed */
let filter = '', mode = 'all', sel = -1, items = [];
let reach = SPAN_MAX; /* of the axis: a young cluster has a short one */

const start = () => time() - reach;
const at = t => Math.max(0, Math.min(100, (t - start()) / reach * 100)).toFixed(2);
const marks = (from = start()) => now.marks.filter(m => m.t > from).sort((a, b) => a.t - b.t);
const nameOf = mark => `${SIGN[mark.kind] ?? '◆'} ${mark.short}`;

/* Hours, and the names of marks as far as there is room: the newest first. */
function axis() {
	const width = innerWidth > 1100 ? 430 : 280, every = SPANS[reach] * (width > 400 ? 1 : 2), hours = [], names = [];
	let right = width;
	for (let t = Math.ceil(start() / every) * every; t < time() - reach / 30; t += every)
		hours.push(html`<text class="m" x="${at(t)}%" y="30">${clock(t, reach < 600)}</text>`);
	for (const m of marks().toReversed()) {
		const w = nameOf(m).length * 6.4, x = at(m.t) / 100 * width, left = Math.min(x - 4, right - w);
		if (left < 0 || left < x - w + 4) continue;
		names.push(html`<text x="${px(left)}" y="11">${nameOf(m)}</text>`);
		right = left - 10;
	}
	return html`<svg aria-hidden="true">${hours}${names}<g id="cur" data-keep>
<rect class="flag" x="-23" y="17" width="46" height="18" rx="3"/><text class="m flagt" y="30"></text></g></svg>`;
}

function need(n, i) {
	const to = n.key ? '#/' + n.key : n.region ? '#/policies/' + n.region : n.word === 'missing' ? '#/cluster' : '';
	const title = n.title + (n.until ? ` until ${when(n.until)}.` : '.');
	return html`${n.level > 0 && !now.needs[i - 1]?.level && html`<li class="t"><h2>Can wait</h2></li>`}
<li data-n="${i}" class="${i === sel && 'sel'}">
<div class="w ${tone[n.level]}">${icon(n.word)}<span>${n.word}<small>${n.since && span(time() - n.since)}</small></span></div>
<div class="s">${to ? html`<a href="${to}">${title}</a>` : html`<b>${title}</b>`}
<span class="dim">${n.text}</span><br>${n.cmd && cmd(n.cmd)}</div>
<svg class="bar" role="img" aria-label="${n.since && 'since ' + when(n.since)}">${n.since && html`
<rect class="${bars[n.level]}" x="${at(n.since)}%" y="4" height="8" width="${px(100 - at(n.since))}%"/>`}</svg></li>`;
}

/* The first line is the answer: the worst thing and since when, or that all is well. */
function summary(broken) {
	const rest = now.needs.length - broken + (now.more ?? 0), first = broken ? now.needs[0] : null;
	const sum = what => now.groups.reduce((n, g) => n + g[what], 0), targets = sum('targets'), circuits = sum('circuits');
	const since = first ? first.since && `Since ${when(first.since)}, ${span(time() - first.since)} ago.` :
		now.well_since && `For ${span(time() - now.well_since)}.`;
	const well = !now.leader ? 'Nobody leads' : /* a leader that is new knows of nothing wrong, and of nothing else */
		now.well_since || !now.marks.length ? 'All is well' : 'Nothing is known yet';
	return html`<section class="head"><h1 class="${first && 'bad'}">
${icon(first?.word ?? 'ok', first ? '' : 'real')}${first?.title ?? well}</h1>
<p><b>${since}</b> ${broken > 1 && `${many(broken - 1, 'more thing needs', 'more things need')} a person now.`}
${rest > 0 && `${many(rest, 'thing')} can wait.`}
${now.leader > 0 && `${many(targets, 'target')} and ${many(circuits, 'circuit')}, seen by ${now.reporting ?? 0} of ${many(now.agents ?? 0, 'agent')}.`}</p>
${now.leader > 0 && !targets && !circuits && html`<p>Nothing is scaled or protected yet. Begin with a policy, a target and a circuit:</p>
<div class="cmds">${['bundle push DIR --region REGION', 'target put --help', 'circuit put --help'].map(c => cmd('regent ' + c))}</div>`}
</section>`;
}

const modes = { all: 'all', look: 'to look at', targets: 'targets', circuits: 'circuits' };
function viewNow() {
	const broken = now.needs.filter(n => !n.level).length;
	return html`${summary(broken)}
<div class="page"><svg class="marks" aria-hidden="true">
${marks().map(m => html`<line x1="${at(m.t)}%" x2="${at(m.t)}%" y1="44" y2="100%"/>`)}<line class="cur" data-keep y1="44" y2="100%"/></svg>
<div class="axis">${axis()}</div><h2 class="first">${broken ? 'Needs a person now' : 'Nobody is needed'}</h2>
<ol class="needs">${now.needs.map(need)}</ol>
${now.more > 0 && html`<p class="dim small">And ${many(now.more, 'more thing')}, which the lines below have.</p>`}
<div class="sec tools"><h2>Targets and circuits</h2>
<input id="f" type="search" placeholder="Filter: eu checkout, held …" aria-label="Filter" value="${filter}">
${Object.entries(modes).map(([k, t]) => html`<button data-mode="${k}" aria-pressed="${mode === k}">${t}</button>`)}${legend()}</div>
<div class="rows" data-keep><div></div></div></div>`;
}

/* What is asked for: all objects, those of a group, or those that a filter finds. */
function asked() {
	const kind = { targets: ' target', circuits: ' circuit' }[mode] ?? '', text = (filter + kind).trim();
	return text && 'filter=' + encodeURIComponent(text);
}
const ofGroup = name => 'group=' + encodeURIComponent(name);

function listOf(q) {
	if (!lists.has(q)) lists.set(q, { rows: [], after: [], whole: false, busy: false, failed: '' });
	return lists.get(q);
}

async function load(q, from = listOf(q).rows.length) {
	const list = listOf(q), after = list.after[from];
	if (list.busy) return;
	list.busy = true;
	try {
		const said = await ask(`objects?limit=${PAGE}&${q}${after ? '&after=' + encodeURIComponent(after) : ''}`);
		list.rows.splice(from, PAGE, ...said.objects.map(o => timed(o, said.from)));
		list.after[from + PAGE] = said.next;
		list.whole = !said.next || list.whole;
		if (!said.next) list.rows.length = from + said.objects.length;
		list.failed = '';
	} catch (e) { list.failed = e.message; }
	list.busy = false;
	if (view.draw !== viewNow) return;
	const was = reach;
	reach = fitting(Math.min(...list.rows.map(o => o.steps[0]?.[0] ?? time())));
	was === reach ? rows() : paint();
}

/* The lines: groups, their objects as far as they are open, and what is still to come. A group of more than 20 shows
 * only what needs a look, until it is opened. */
function arrange() {
	const q = asked(), found = listOf(q), look = mode === 'look', groups = new Map;
	const known = new Map(now.groups.map(g => [g.name, g])), needy = name => known.get(name)?.needs ?? 0;
	for (const o of found.rows) {
		const { group } = split(o.key);
		if (look && !o.needs) break; /* those with needs come first */
		if (!groups.has(group)) groups.set(group, []);
		groups.get(group).push(o);
	}
	if (!q && !look) for (const name of known.keys()) if (!groups.has(name)) groups.set(name, []);
	items = [];
	for (const [name, some] of [...groups].sort((a, b) => needy(b[0]) - needy(a[0]) || a[0].localeCompare(b[0]))) {
		const group = known.get(name) ?? { name, targets: 0, circuits: 0, needs: 0 };
		const open = folded.get(name) ?? (look || q !== '' || group.targets + group.circuits <= 20);
		const own = open && !q && !look && found.rows.length && !found.whole ? listOf(ofGroup(name)) : null;
		items.push({ group, open }, ...(own?.rows.length ? own.rows : some).filter(o => open || o.needs));
		if (own && !own.whole) items.push({ more: ofGroup(name) });
	}
	if (!found.whole && (q || !found.rows.length || look && found.rows.at(-1).needs)) items.push({ more: q });
}

/* An object in a few words. */
function told(o) {
	if (o.circuit) {
		const rate = o.signals?.error_rate?.findLast(v => v != null), state = o.state ?? 'closed';
		return { icon: { open: 'open', half_open: 'half' }[state] ?? (o.needs || 'closed'), number: words(state),
			cls: o.needs === 'held' ? 'pol' : o.needs || state !== 'closed' ? 'bad' : 'dim',
			why: o.reason || rate != null && `${say('error_rate', rate)} of the calls fail` };
	}
	const [t, before, after] = o.decided ?? [], there = o.observed == null || o.observed === o.desired;
	return { icon: o.needs || 'target', number: there ? o.desired : `${o.observed} of ${o.desired}`,
		cls: { '': 'dim', stuck: 'bad', held: 'pol' }[o.needs ?? ''] ?? 'warn',
		/* The reason is the newest decision's, and may not be why the number changed. */
		why: [before != null && `${before} → ${after} at ${when(t)}`, o.reason].filter(Boolean).join('; ') };
}

function spark(o) {
	const end = time(), x = along(start(), end, 400), part = within(o.steps, start(), end);
	const values = o.signals?.error_rate ?? [], most = Math.max(.05, ...values) * 1.1;
	const top = Math.max(4, ...part.flatMap(r => [r[2], r[3]])) * 1.12;
	return html`<svg class="k" viewBox="0 0 400 26" preserveAspectRatio="none" aria-hidden="true">${o.circuit ? html`
${ribbon(part, x, 19, end, 7)}
<path class="sig" d="${line(curve(values, i => i / (values.length - 1) * 400, v => 18 - v / most * 17))}"/>` :
		replicas(part, x, v => 26 - v / top * 26, 26, end)}</svg>`;
}

function row(o, i) {
	const mark = i + now.needs.length === sel && 'sel';
	if (o.group) {
		const { name, targets, circuits, needs } = o.group;
		const size = [targets && many(targets, 'target'), circuits && many(circuits, 'circuit')].filter(Boolean);
		return html`<button class="r g ${mark}" data-i="${i}" data-group="${name}" aria-expanded="${o.open}">${icon('more')}
<b>${name}</b><span class="dim">${needs ? needs + ' to look at' : 'all well'}</span><span class="y">${size.join(', ')}</span></button>`;
	}
	if (!o.key) return html`<span class="r dim" data-i="${i}"><i></i><span>${listOf(o.more).failed || '…'}</span></span>`;
	const { icon: sign, cls, number, why } = told(o);
	return html`<a class="r ${mark}" data-i="${i}" href="#/${o.key}">${icon(sign, cls)}<b>${split(o.key).name}</b>
<span class="${o.needs && cls}">${number}</span><span class="y">${why}</span>${spark(o)}</a>`;
}

/* Only lines in sight exist. */
const height = () => parseInt(getComputedStyle(document.documentElement).getPropertyValue('--row'));
function inSight() {
	const first = Math.max(0, Math.floor(-$('.rows').getBoundingClientRect().top / height()) - 4);
	return [first, Math.min(items.length, first + Math.ceil(innerHeight / height()) + 8)];
}

let drawn; /* the first line that is */
function rows(scrolled) {
	const box = $('.rows');
	if (!box) return;
	if (!scrolled) arrange();
	const [first, end] = inSight(), seen = items.slice(first, end);
	if (scrolled && drawn === first) return;
	drawn = first;
	box.style.height = items.length * height() + 'px';
	box.firstElementChild.style.top = first * height() + 'px';
	show(box.firstElementChild, html`${seen.map((o, i) => row(o, first + i))}
${!items.length && html`<p class="dim small">Nothing is like that.</p>`}`);
	for (const o of seen) if ('more' in o && !listOf(o.more).failed) load(o.more);
}

/* What is in sight is asked for anew, page by page. */
let renewed = 0;
async function renewRows() {
	if (Date.now() - renewed < 2e3) return;
	renewed = Date.now();
	const seen = new Set(items.slice(...inSight()).map(o => o.key));
	for (const [q, l] of lists) {
		const pages = new Set(l.rows.flatMap((o, i) => seen.has(o.key) ? [i - i % PAGE] : []));
		if (!l.rows.length && q === asked()) pages.add(0);
		for (const page of pages) await load(q, page);
	}
}

/* -- one target or circuit -- */

const POINTS = 180, LANES_MAX = 8;
let chosen = 0; /* how far its time line reaches; 0 = as far as something is known */
const limits = new Map; /* by region and version: not every explanation has them */

async function loadObject(key, at) {
	if (reaching(at) > chosen && view?.data?.at !== at) chosen = reaching(at);
	const to = Math.ceil(time()), reach = Math.max(SPAN_MAX, chosen), from = to - reach;
	const span = `from=${from}&to=${to}&points=${POINTS}`;
	const [past, why] = await Promise.all([ask(`history/${pathOf(key)}?${span}`).catch(e => ({ error: e })),
		ask(`explain/${pathOf(key)}${at ? '?at=' + at : ''}`).catch(e => ({ error: e }))]);
	if (past.error && why.error) throw why.error;
	const version = `${split(key).region} ${why.decision?.version}`;
	if (why.rules?.limits) limits.set(version, why.rules.limits);
	return { key, at, to, reach, past: timed(past, past.from), why, limits: limits.get(version) };
}

/* The policy's limit of a signal, where it has one of that name: of p99_latency_ms also `latency_ms`. */
const limitOf = (limits, name, circuit) =>
	[circuit ? 'circuit_' + name : name, name.replace(/^p\d+_/, '')].map(n => limits?.[n]).find(v => typeof v === 'number');

/* A time line's lanes, one below the other. */
class Lanes {
	constructor(width, from, to) {
		Object.assign(this, { width, from, to, y: 62, out: [], left: width > 700 ? 140 : 92, right: width > 700 ? 76 : 1 });
		this.plot = width - this.left - this.right;
		this.x = along(from, to, this.plot, this.left);
	}
	add(name, height, below, value, body) {
		const { y, width } = this;
		this.out.push(html`<line class="grid" x1="0" x2="${width}" y1="${y}" y2="${y}"/><text class="n" x="0" y="${y + 18}">${name}</text>
<text x="0" y="${y + 33}">${below}</text>${this.right > 1 && html`<text class="n e" x="${width}" y="${y + 18}">${value}</text>`}`,
		body(y + 6, height - 12));
		this.y += height;
	}
	signal(name, values, limit, value) {
		const top = Math.max(limit * 1.15 || 0, ...values) || 1, x = i => this.left + i / (values.length - 1) * this.plot;
		this.add(words(name.replace(/_ms$/, '')), 56, limit != null && `limit ${say(name, limit)}`, value, (y, h) => {
			const at = v => y + h - v / top * h, pieces = curve(values, x, at), id = 'above-' + name;
			return html`<path class="sig" d="${line(pieces)}"/>${limit != null && html`<clipPath id="${id}">
<rect x="${this.left}" width="${this.plot}" y="${y - 4}" height="${px(Math.max(0, at(limit) - y + 4))}"/></clipPath>
<path class="hot" clip-path="url(#${id})" d="${area(pieces, at(0))}"/>
<line class="lim" x1="${this.left}" x2="${this.left + this.plot}" y1="${px(at(limit))}" y2="${px(at(limit))}"/>`}`;
		});
	}
	replicas(rows, row, bounds) {
		this.add('replicas', 150, bounds && `${bounds.min ?? 0} to ${bounds.max ?? 'any'}`, sizeOf(row), (y, h) => {
			const top = Math.max(3, ...rows.flatMap(r => r.slice(1, 4))) + .6;
			return replicas(rows, this.x, v => y + h - v / top * h, y + h, this.to);
		});
		for (const guard of new Set(rows.map(r => r[4]).filter(Boolean)))
			this.add(words(guard), 26, '', row[4] === guard && row[2], (y, h) =>
				runs(rows, r => r[4] === guard, this.to, 30).map(([a, b]) => html`<rect class="onpurpose" y="${y}" height="${h}"
x="${px(this.x(a))}" width="${px(Math.max(1.5, this.x(b) - this.x(a)))}"/>`));
	}
}
const sizeOf = ([, , decided, there]) => there == null || there === decided ? decided ?? '–' : `${there} of ${decided}`;

/* Those first that the policy has limits for. */
function signalsOf({ past, limits }, circuit) {
	const all = Object.entries(past.signals ?? {}).map(([name, all]) => ({ name, all, limit: limitOf(limits, name, circuit) }));
	return all.sort((a, b) => (a.limit == null) - (b.limit == null)).slice(0, LANES_MAX);
}

function viewObject(data) {
	const { key, at, to, past, why } = data, id = split(key), span = chosen || fitting(Math.min(past.known ?? to, at ?? to));
	const from = data.from = to - span, rows = within(past.steps, from, to), t = Math.min(to, Math.max(from, at ?? to));
	const row = rows.findLast(r => r[0] <= t) ?? [], last = rows.at(-1) ?? [0, why.object?.state, why.object?.desired];
	const it = now.needs.find(n => n.key === key), lanes = new Lanes(main.clientWidth, from, to);
	if (id.circuit) lanes.add('state', 40, '', words(row[1] ?? '–'), (y, h) => ribbon(rows, lanes.x, y + 10, to, h - 12));
	for (const { name, all, limit } of signalsOf(data, id.circuit))
		lanes.signal(name, all.slice(-1 - Math.ceil(span / data.reach * all.length)), limit,
			say(name, all.at(-1 - Math.round((to - t) / data.reach * all.length))));
	if (!id.circuit) lanes.replicas(rows, row, past.limits);
	const title = id.circuit ? `${id.name} is ${words(last[1] ?? 'closed')} in ${id.region}` :
		`${id.name} has ${sizeOf(last)} ${last[2] === 1 ? 'replica' : 'replicas'}`;
	return html`<section class="head"><p class="key">${key}</p><h1 class="${it && tone[it.level]}">${it && icon(it.word)}${title}</h1>
<p>${it ? `${it.since ? `Since ${when(it.since)}. ` : ''}${it.title}. ${it.text ?? ''}` : 'It follows its policy.'}</p>
<div class="cmds">${cmd(`regent explain ${id.kind} ${key}`)}${acts(id, key, last[2] ?? 1, it?.word === 'held')}</div></section>
<div class="bar1">${Object.keys(ALL_SPANS).map(s => html`<button data-span="${s}" aria-pressed="${+s === span}">${spanName(s)}</button>`)}
<button data-go="-1">← decision before</button><button data-go="1">next →</button>
${!id.circuit && legend(html`<span><svg><path class="onpurpose" d="M1 2H21V10H1z"/></svg>a guard held it</span>`)}</div>
${timeline(lanes, key, id, t)}${explained(id, t, row, data)}`;
}

/* What was done to it, or to the region's policies; in two rows, so that names do not meet. */
function flags({ x, width, from, y }, key, region) {
	const ends = [-99, -99];
	return marks(from).filter(m => (m.key ? m.key === key : m.region === region)).map(m => {
		const p = x(m.t), w = nameOf(m).length * 6.6, row = ends[0] < p - 4 ? 0 : 1, left = Math.max(0, Math.min(p - 5, width - w));
		ends[row] = left + w;
		return html`<g><title>${clock(m.t, 1)} ${m.by} ${m.text}</title>
<line class="mark" x1="${px(p)}" x2="${px(p)}" y1="${16 + row * 16}" y2="${y}"/><text x="${px(left)}" y="${12 + row * 16}">${nameOf(m)}</text></g>`;
	});
}

function timeline(lanes, key, id, t) {
	const { x, width, left, plot, from, to, y } = lanes, every = ALL_SPANS[to - from] * (width > 700 ? 1 : 3), ticks = [];
	const flag = Math.min(left + plot - 32, Math.max(left + 32, x(t)));
	for (let h = Math.ceil(from / every) * every; h < to; h += every)
		if (Math.abs(x(h) - flag) > 50) ticks.push(html`<text class="m" x="${px(x(h))}" y="54">${to - from > 172800 ? day(h).slice(5) : clock(h, to - from < 600)}</text>`);
	return html`<svg class="tl" width="${width}" height="${y}" data-left="${left}" data-plot="${plot}" role="img"
aria-label="Time line of ${key}; the arrow keys choose a decision">${ticks}${lanes.out}${flags(lanes, key, id.region)}
<line class="at" x1="${px(x(t))}" x2="${px(x(t))}" y1="58" y2="${y}"/><rect class="flag" x="${px(flag - 32)}" y="40" width="64" height="19" rx="3"/>
<text class="m flagt" x="${px(flag)}" y="53.500">${clock(t, 1)}</text></svg>`;
}

/* "freeze 6 (circuit payments is open)" in three */
const parts = text => /^(\S+) ?(.*?) ?(?:\((.*)\))?$/.exec(text)?.slice(1) ?? [text];

/* From what the policy asked for to what was decided, as `regent explain` tells it. */
function guards(trace, reason) {
	const lines = trace.map(parts), top = Math.max(1, ...lines.map(l => parseFloat(l[1]) || 0));
	return html`<ol class="steps">${lines.map(([guard, number, text]) => html`<li>
<span class="${guard === 'raw' && 'pol'}">${{ raw: 'policy', final: 'decided' }[guard] ?? words(guard)}</span><b>${number}</b>
<svg viewBox="0 0 100 10" preserveAspectRatio="none"><rect class="${guard === 'raw' ? 'fp' : 'fi'}" width="${px((parseFloat(number) || 0) / top * 100)}" height="10"/></svg>
<span class="dim">${text ?? (guard === 'raw' && reason)}</span></li>`)}</ol>`;
}

/* The decision of the chosen time; at the newest one what the last tick came to, which changed nothing perhaps. */
function explained(id, t, row, { at, why, limits }) {
	const { decision = {} } = why, said = at || !why.now ? decision : { ...decision, input: undefined, ...why.now };
	const trace = said.trace?.length ? said.trace : Array.isArray(said.why) ? said.why : [], c = clock(t, 1);
	const proposed = row[1] ?? said.proposed, desired = row[2] ?? said.desired;
	const held = trace.map(parts).find(p => p[0] === row[4])?.[2] ?? said.reason;
	const lead = id.circuit ? `At ${c} the circuit was ${words(row[1] ?? said.state ?? 'closed')}` :
		desired == null ? `Nothing is known of ${c}` : proposed == null ? `At ${c} the policy had no opinion, and ${desired} stayed` :
		`At ${c} the policy asked for ${proposed}, and ${desired} ${desired === 1 ? 'was' : 'were'} decided`;
	return html`<section class="why"><p class="lead">${lead}${held && ': ' + held}.</p>
<div><h2>${id.circuit ? 'What led to it' : 'From the proposal to the decision'}</h2>
${id.circuit ? html`<ol>${trace.map(l => html`<li>${l}</li>`)}</ol>` : guards(trace, said.reason)}
<p class="dim small">${why.error?.message ?? lastChange(id, decision)}</p></div>
<div><h2>What the policy saw</h2>${evidence(id, said, why, limits)}</div></section>`;
}

function lastChange(id, { time: ns, before, desired, reason, version, status }) {
	const change = before != null && desired != null && before !== desired ? `${before} → ${desired}` : 'Decided';
	return ns && `${change} at ${clock(ns / 1e9, 1)} by version ${version} of ${id.region}'s policy${reason ? ': ' + reason : ''}${status?.contested ? '; ' + status.contested : ''}.`;
}

function evidence(id, { input, why: rules }, why, limits) {
	const because = Object.values((Array.isArray(rules) ? null : rules) ?? why.why ?? {}).join('\n');
	const more = (title, value) => value && html`<details><summary>${title}</summary><pre>${JSON.stringify(value, null, 2)}</pre></details>`;
	const limit = name => { const l = limitOf(limits, name, id.circuit); return l != null && `limit ${say(name, l)}`; };
	const metrics = Object.entries(input?.metrics ?? {});
	return html`${metrics.length ? html`<table class="kv">${metrics.map(([name, v]) =>
		html`<tr><td>${name}<td class="num">${say(name, v)}<td class="dim">${limit(name)}`)}</table>` : input ? html`<p class="dim">No agent reports calls.</p>` :
		html`<p class="dim">${why.rules_why_not ?? 'Input not kept: only that of decisions that changed something is'}.</p>`}
${because && html`<pre>${because}</pre>`}${more('What its rules said', why.rules)}${more('The whole input', input)}`;
}

const iso = t => new Date(Math.round(t) * 1e3).toISOString().replace('.000', '');
function pick(t) { /* undefined = the newest */
	view.data.at = t && Math.round(t);
	history.replaceState(0, '', `#/${view.key}${t ? '@' + iso(t) : ''}`);
	route();
}

/* To where something else was decided, before or after the chosen time. */
function go(way) {
	const { past, from, to, at } = view.data, t = at ?? to, rows = within(past.steps, from, to);
	const changes = rows.filter((r, i) => !i || String(r.slice(1)) !== String(rows[i - 1].slice(1))).map(r => Math.ceil(r[0]));
	const next = way < 0 ? changes.findLast(c => c < Math.floor(t)) : changes.find(c => c > t);
	if (next || way > 0) pick(next);
}

/* -- policies -- */

const DIFF_MAX = 4e6; /* pairs of lines that are compared */

/* The longest common subsequence of lines, and three lines around each change. */
function diff(a, b) {
	const out = [], tail = [];
	a = a.split('\n');
	b = b.split('\n');
	while (a.length && b.length && a.at(-1) === b.at(-1)) { tail.unshift([' ', a.pop()]); b.pop(); }
	while (a.length && a[0] === b[0]) { out.push([' ', a.shift()]); b.shift(); }
	const all = a.length * b.length > DIFF_MAX, alike = Array.from({ length: a.length + 1 }, () => new Uint16Array(all ? 0 : b.length + 1));
	for (let i = a.length; i-- && !all;)
		for (let j = b.length; j--;)
			alike[i][j] = a[i] === b[j] ? 1 + alike[i + 1][j + 1] : Math.max(alike[i + 1][j], alike[i][j + 1]);
	for (let i = 0, j = 0; i < a.length || j < b.length;) {
		if (i < a.length && a[i] === b[j]) { out.push([' ', a[i++]]); j++; }
		else if (j >= b.length || i < a.length && (all || alike[i + 1][j] >= alike[i][j + 1])) out.push(['-', a[i++]]);
		else out.push(['+', b[j++]]);
	}
	out.push(...tail);
	return out.filter((_, n) => out.slice(Math.max(0, n - 3), n + 4).some(l => l[0] !== ' '));
}

const texts = new Map; /* of versions, which never change */
function filesOf(region, version) {
	const path = `bundles/${encodeURIComponent(region)}/${version}`;
	if (!texts.has(path)) texts.set(path, ask(path).catch(e => { texts.delete(path); throw e; }));
	return texts.get(path);
}

async function loadPolicies(region, version, other) {
	const all = await ask('bundles'), names = Object.keys(all).sort(), name = region ?? names[0], r = all[name];
	if (!r?.versions.length) return { names, region: name };
	const numbered = n => r.versions.find(v => v.version === +n), before = v => r.versions.find(x => x.version < v.version);
	const active = numbered(r.active), coming = r.rollout?.course !== 'done' && !r.rollout?.taken_back && r.rollout?.version;
	const shown = numbered(version) ?? numbered(coming) ?? active ?? r.versions[0];
	const base = numbered(other) ?? (shown === active || !active ? before(shown) : active) ?? shown;
	const two = [base, shown].sort((a, b) => a.version - b.version);
	const files = await Promise.all(two.map(v => filesOf(name, v.version))).catch(e => e);
	return { names, region: name, r, active, shown, base, two, files };
}

function viewPolicies({ names, region, r, active, shown, base, two, files }) {
	if (!r) return html`<section class="head"><h1>There is no policy ${region ? 'in ' + region : 'yet'}</h1>
<div class="cmds">${cmd(`regent bundle push DIR --region ${region ?? 'REGION'}`)}</div></section>`;
	const rest = r.versions.filter(v => v !== shown), [a, b] = two, back = r.versions.find(v => active && v.version < active.version);
	return html`<section class="head"><h1>${active ? `Version ${active.version}` : 'No version'} decides in ${region}</h1>
<p>${active && `Since ${when(r.since)}${active.note ? `: “${active.note}”` : ''}, by ${active.by}.`}</p>${viewRollout(region, r.rollout)}
<div class="cmds">${back && !isOn(r.rollout) && html`${cmd(`regent bundle rollback --region ${region}`)}${may(region) && button('rollback', region)}
<span class="dim">lets what decided before decide again</span>`}</div></section>
<div class="bar1">${names.map(k => html`<button data-href="#/policies/${k}" aria-pressed="${k === region}">${k}</button>`)}</div>
<div class="two"><ol class="vers">${r.versions.map(v => html`<li class="${v === shown && 'sel'}">
<button data-href="#/policies/${region}/${v.version}" aria-pressed="${v === shown}"><b>${v.version}</b>
<span>${v.note || html`<span class="dim">no note</span>`}</span>${rolloutTag(r.rollout, v.version) || html`
<span class="tag real">${v === active && html`${icon('ok')}active`}</span>`}
<small>${when(v.time)} by ${v.by}</small></button></li>`)}</ol>
<div>${viewFound(region, r, shown)}<div class="bar1 between"><h2>${a === b ? `Version ${b.version}` : `From version ${a.version} to ${b.version}`}</h2>
${rest.length > 0 && html`<label class="dim">compare ${shown.version} with
<select data-with="${region}/${shown.version}">${rest.map(v => html`<option ${v === base && 'selected'}>${v.version}`)}</select></label>`}
${shown !== active && cmd(`regent bundle activate --region ${region} --version ${shown.version}`)}</div>
${files instanceof Error ? html`<p class="dim">${files.message}.</p>` : changes(...files)}</div></div>`;
}

/* Between two versions; of a single one its files. */
function changes(A, B) {
	const names = [...new Set([...Object.keys(A), ...Object.keys(B)])].sort();
	const all = names.map(f => [f, A === B ? B[f].split('\n').map(l => [' ', l]) : diff(A[f] ?? '', B[f] ?? '')]).filter(f => f[1].length);
	if (!all.length) return html`<p class="dim">Their files are the same.</p>`;
	return html`<div class="diff"><pre>${all.map(([name, lines]) => html`<span class="f">${name}</span>${lines.map(([sign, text]) =>
		html`<span class="${{ '+': 'p', '-': 'q' }[sign]}">${sign} ${text}</span>`)}`)}</pre></div>`;
}

/* -- cluster and agents -- */

function viewCluster({ members, leader, term, agents = {} }) {
	const there = members.filter(m => m.hash), n = there.length, all = members.length, same = new Set(there.map(m => m.hash)).size < 2;
	const newest = Math.max(...there.map(m => m.applied)), last = all > 1 && n - 1 < Math.floor(all / 2) + 1;
	return html`<section class="head"><h1 class="${n < all && 'bad'}">${n < all && icon('missing')}${n} of ${many(all, 'controller')} ${all === 1 ? 'is' : 'are'} there</h1>
<p>${leader ? `Controller ${leader} leads in term ${term}.` : 'Nobody leads: nothing is written or decided.'}
${n > 1 && (same ? 'Those that answer have an equal state.' : 'Their states differ.')}
${last && 'Should another fail, nothing is decided; agents go on with what they know.'}</p>
<div class="cmds">${cmd('regent cluster status')}${cmd('regent agent list')}</div></section>
<div class="scroll"><table class="kv"><tr><th>controller<th>role<th class="num">applied<th class="num">behind<th>state<th class="num">last heard</tr>
${members.map(m => html`<tr><td><b>${m.id}</b><td class="${!m.hash && 'bad'}"><span class="tag">
${icon(!m.hash ? 'missing' : m.role === 'leader' ? 'regent' : 'ok')}${m.role}</span>
<td class="num">${m.applied ?? '–'}<td class="num">${newest - m.applied || '–'}<td>${m.hash ? html`<code>${m.hash.slice(0, 8)}</code>` : 'not known'}
<td class="num">${m.contact_ms > 0 ? m.contact_ms < 1e3 ? `${m.contact_ms} ms` : `${span(m.contact_ms / 1e3)} ago` : '–'}`)}</table></div>
${agentsBy(agents)}`;
}

function agentsBy({ count, by = [], odd = [] }) {
	const versions = [...new Set(by.map(b => b[0]))].sort().reverse(), regions = [...new Set(by.map(b => b[1]))].sort();
	const top = Math.max(1, ...by.map(b => b[2])), size = (v, r) => by.find(b => b[0] === v && b[1] === r)?.[2] ?? 0;
	if (count == null) return html`<p class="sec dim">Agents are not known: nobody leads.</p>`;
	return html`<div class="two sec"><div><h2>${many(count, 'agent')}</h2>${count > 0 && html`<table class="kv">
<tr><th>program${regions.map(r => html`<th>${r}`)}</tr>${versions.map(v => html`<tr><td>${v}${regions.map(r => html`<td>
<svg class="hb" viewBox="0 0 100 10" preserveAspectRatio="none"><rect class="fr" width="${px(size(v, r) / top * 100)}" height="10"/></svg>${size(v, r)}`)}`)}</table>`}</div>
<div><h2>To look at</h2>${odd.length ? html`<table class="kv">${odd.map(a => html`<tr><td><b>${a.agent}</b><td>${a.why}`)}</table>` :
		html`<p class="dim">No agent needs a look.</p>`}</div></div>`;
}

/* -- what an operator may do -- */

const may = region => me.acts && ['operator', 'author', 'admin'].includes(me.roles[region] ?? me.roles['*']);

/* What each asks for, beside a note. */
const actions = {
	hold: { text: 'Set …', title: 'Set $', fields: ['replicas', 'for_s'] },
	pause: { text: 'Pause …', title: 'Keep $ at its size', fields: ['for_s'] },
	resume: { text: 'Resume …', title: 'Let its policy size $ again', fields: [] },
	force: { text: 'Force …', title: 'Force $', fields: ['state', 'for_s'] },
	release: { text: 'Release …', title: 'Let its policy rule $ again', fields: [] },
	rollback: { text: 'Roll back …', title: 'Let the version before decide in $', fields: [] },
};
const button = (act, on, size) =>
	html`<button data-act="${act}" data-on="${on}" data-size="${size}">${actions[act].text}</button>`;

/* The command; and for who may, the same at once. */
function acts({ circuit, region }, key, size, held) {
	const [names, command] = circuit && held ? [['release'], `circuit release ${key}`] :
		circuit ? [['force'], `circuit force ${key} open --for 1h`] :
		held ? [['resume'], `target resume ${key}`] : [['hold', 'pause'], `target set ${key} ${size + 1} --for 1h`];
	return html`${cmd('regent ' + command)}${may(region) && names.map(n => button(n, key, size))}`;
}

const times = { 900: '15 min', 3600: '1 h', 7200: '2 h', 28800: '8 h', 86400: '24 h' };
const fields = {
	replicas: size => html`<label>Replicas<input name="replicas" type="number" min="0" value="${size}" required></label>`,
	state: () => html`<label>State<select name="state"><option>open<option>closed</select></label>`,
	for_s: () => html`<label>For<select name="for_s">${Object.entries(times).map(([s, text]) =>
		html`<option value="${s}" ${s === '3600' && 'selected'}>${text}`)}</select></label>`,
};

function askAct({ act, on, size }) {
	const box = $('#act'), { title, fields: names } = actions[act];
	box.replaceChildren();
	show(box, html`<form><h2 id="asked">${title.replace('$', () => on.split('/').at(-1))}</h2>${names.map(f => fields[f](size))}
<label>Why? The audit shows it<input name="note" required maxlength="200" autocomplete="off"></label>
<p class="bad" role="alert"></p><div class="cmds"><button type="button" data-close="1">Leave it</button>
<button class="do">Do it</button></div></form>`);
	$('form', box).onsubmit = e => { e.preventDefault(); sendAct(box, act, on); };
	box.showModal();
	$('input', box).focus();
}

async function sendAct(box, act, on) {
	const said = { [act === 'rollback' ? 'region' : 'key']: on }, go = $('.do', box);
	for (const [name, value] of new FormData($('form', box)))
		said[name] = /^(replicas|for_s)$/.test(name) ? +value : value;
	go.disabled = true;
	try {
		await ask('act/' + act, { method: 'POST', headers: { 'Regent-Act': 1 }, body: JSON.stringify(said) });
		box.close();
		toast('Done');
		route();
	} catch (e) {
		$('[role=alert]', box).textContent = e.message;
		go.disabled = false;
	}
}

/* -- what holds it together -- */

/* Makes the children of `old` those of `fresh`, and touches only what differs. */
function same(old, fresh) {
	const olds = [...old.childNodes], news = [...fresh.childNodes];
	news.forEach((n, i) => {
		const o = olds[i];
		if (!o) old.append(n);
		else if (o.nodeName !== n.nodeName) o.replaceWith(n);
		else if (n.nodeType !== 1) {
			if (o.data !== n.data) o.data = n.data;
		} else if (!('keep' in o.dataset && 'keep' in n.dataset)) {
			for (const { name } of [...o.attributes])
				if (!n.hasAttribute(name) && name !== 'open') o.removeAttribute(name); /* it was unfolded */
			for (const { name, value } of n.attributes)
				if (o.getAttribute(name) !== value) o.setAttribute(name, value);
			same(o, n);
		}
	});
	olds.slice(news.length).forEach(n => n.remove());
}

function show(into, text) {
	const made = document.createElement('template'), had = document.activeElement;
	const idOf = e => e.id || e.getAttribute('href') || JSON.stringify({ ...e.dataset, i: 0, size: 0 });
	const id = into.contains(had) && idOf(had);
	made.innerHTML = text.s;
	same(into, made.content);
	if (!id || into.contains(document.activeElement) && idOf(document.activeElement) === id) return;
	[...into.querySelectorAll('a, button, input, select, summary')].find(e => idOf(e) === id)?.focus({ preventScroll: true });
}

const view = { path: null, key: null, draw: null, data: null, stale: false };
let turn = 0;

/* An address as it is written: #/KEY@TIME, #/policies/REGION/VERSION/OTHER, #/cluster, #/
 *
 * Its names stand in commands that people copy into a shell, and anybody may have made the link: what no name has
 * names nothing. */
function placeOf(hash) {
	let said = hash.slice(2);
	try { said = decodeURIComponent(said); } catch { /* as it is */ }
	if (/[^\w.:@/*-]/.test(said)) said = '';
	const [path, t] = said.split('@'), p = path.split('/');
	if (p[0] === 'policies') return { path, tab: 1, draw: viewPolicies, load: () => loadPolicies(...p.slice(1)) };
	if (p[0] === 'cluster') return { path, tab: 2, draw: viewCluster, load: () => ask('cluster') };
	if (p.length < 4) return { path, tab: 0, draw: viewNow, load: () => null };
	return { path, key: path, tab: 0, draw: viewObject, load: () => loadObject(path, Date.parse(t) / 1e3 || undefined) };
}

/* Shows what the address names; who comes from elsewhere sees its top. */
async function route() {
	const { path, key, tab, draw, load } = placeOf(location.hash), mine = ++turn, fresh = view.path !== path;
	let data, failed;
	if (!now) return;
	try { data = await load(); } catch (e) { failed = e; }
	if (mine !== turn) return; /* somebody went on meanwhile */
	if (failed && !fresh) return; /* what was there stays; the header tells of silence */
	document.querySelectorAll('nav a').forEach((a, i) => a.setAttribute('aria-current', i === tab ? 'page' : 'false'));
	Object.assign(view, { path, key, draw: failed ? () => viewFailed(failed) : draw, data, stale: false });
	paint();
	if (fresh) scrollTo(0, 0);
}

const viewFailed = e => html`<section class="head">
<h1>${e.status === 404 ? 'There is no such thing' : 'The controller does not say'}</h1><p>${e.message}.</p></section>`;

function paint() {
	show(main, view.draw(view.data));
	rows();
	document.title = `${now.needs.filter(n => !n.level).length || 'well'} · Regent`;
	tick();
}

/* Nothing moves under the pointer, nor while somebody selects text. */
let moved = 0, due = 0;
const isRead = () => $('dialog[open]') || !getSelection().isCollapsed && main.contains(getSelection().anchorNode) ||
	Date.now() - moved < 3e3 && $('.needs li:hover, .r:hover, .vers li:hover');

function renew() {
	if (document.hidden || isRead() || !view.draw) return;
	if (view.draw !== viewNow) return route();
	paint();
	renewRows();
}

/* Something happened. */
function later() {
	if (!view.draw) return route();
	due ||= setTimeout(() => {
		due = 0;
		if (isRead()) later();
		else if (view.draw === viewNow || view.stale) renew();
	}, 500);
}

function tick() {
	const silent = (Date.now() - heard) / 1e3;
	if (!now) return;
	show($('#live'), silent > SILENT_S ? html`<b class="bad">This controller is silent for ${span(silent)}</b>` :
		html`<b>${clock(time(), 1)} UTC</b>, ${now.leader ? `controller ${now.leader} leads` : html`<b class="bad">nobody leads</b>`}`);
}

function toast(text) {
	const { classList } = $('#toast');
	$('#toast').textContent = text;
	classList.add('on');
	setTimeout(() => classList.remove('on'), 1200);
}

/* Also over plain HTTP, where there is no navigator.clipboard. */
function copy(text) {
	const had = document.activeElement, area = document.body.appendChild(document.createElement('textarea'));
	area.value = text;
	area.select();
	document.execCommand('copy');
	area.remove();
	had?.focus({ preventScroll: true });
	toast('Copied');
}

/* The chosen line: first those that need a look, then the rows. */
function move(way) {
	const k = now.needs.length;
	sel = Math.max(0, Math.min(k + items.length - 1, sel + way));
	paint();
	const y = sel < k ? $(`[data-n="${sel}"]`).getBoundingClientRect().top :
		$('.rows').getBoundingClientRect().top + (sel - k) * height();
	if (y < 70 || y > innerHeight - 80) scrollBy(0, y - innerHeight / 2);
	rows();
	$(sel < k ? `[data-n="${sel}"] a, [data-n="${sel}"] button` : `[data-i="${sel - k}"]`)?.focus({ preventScroll: true });
}

function copyChosen() {
	const n = now.needs[sel], key = view.key ?? items[sel - now.needs.length]?.key;
	copy(view.draw === viewNow && n?.cmd || (key ? `regent explain ${split(key).kind} ${key}` : 'regent status'));
}

async function toFilter() {
	if (view.draw !== viewNow) {
		history.pushState(0, '', '#/');
		await route();
	}
	$('#f').focus();
}

const keys = {
	'/': toFilter, '?': () => $('#keys').showModal(), c: copyChosen,
	j: () => view.draw === viewNow && move(1), k: () => view.draw === viewNow && move(-1),
	1: () => location.hash = '#/', 2: () => location.hash = '#/policies', 3: () => location.hash = '#/cluster',
	ArrowLeft: () => view.draw === viewObject && go(-1), ArrowRight: () => view.draw === viewObject && go(1),
};
document.onkeydown = e => {
	const typing = e.target.matches('input, select');
	if (e.ctrlKey || e.metaKey || e.altKey || $('dialog[open]') || !view.draw) return;
	if (e.key === 'Escape') typing ? e.target.blur() : location.hash = '#/';
	else if (!typing && Object.hasOwn(keys, e.key)) {
		e.preventDefault();
		keys[e.key]();
	}
};

const clicks = { /* by the data of a button */
	copy: d => copy(d.copy), href: d => location.hash = d.href, go: d => go(+d.go), act: askAct,
	group: (d, b) => { folded.set(d.group, b.getAttribute('aria-expanded') !== 'true'); rows(); },
	span: d => { chosen = +d.span; Math.max(SPAN_MAX, chosen) === view.data.reach ? paint() : route(); },
	mode: d => { mode = d.mode; sel = -1; paint(); },
	close: (d, b) => b.closest('dialog').close(),
	help: () => $('#keys').showModal(),
};
document.onclick = e => {
	const b = e.target.closest('button'), lanes = e.target.closest('.tl');
	if (lanes) {
		const { from, to } = view.data, { left, plot } = lanes.dataset;
		const share = (e.clientX - lanes.getBoundingClientRect().left - left) / plot;
		pick(from + Math.max(0, Math.min(1, share)) * (to - from));
	} else if (b) {
		clicks[Object.keys(clicks).find(name => name in b.dataset)]?.(b.dataset, b);
	}
};

let typed;
document.oninput = e => {
	if (e.target.id !== 'f') return;
	clearTimeout(typed);
	typed = setTimeout(() => {
		for (const q of lists.keys()) if (q.startsWith('filter')) lists.delete(q);
		filter = e.target.value;
		sel = -1;
		rows();
	}, 120);
};
document.onchange = e => {
	if (e.target.dataset.with) location.hash = `#/policies/${e.target.dataset.with}/${e.target.value}`;
};

/* One cursor through all charts of the page. */
document.onpointermove = e => {
	const line = $('.marks .cur'), flag = $('#cur');
	moved = Date.now();
	if (!line) return;
	const { left, width } = $('.marks').getBoundingClientRect(), x = e.clientX - left, on = x >= 0 && x <= width && width > 0;
	line.setAttribute('x1', x);
	line.setAttribute('x2', x);
	flag.setAttribute('transform', `translate(${x})`);
	if (on) flag.lastElementChild.textContent = clock(start() + x / width * reach, reach < 600);
	line.classList.toggle('on', on);
	flag.classList.toggle('on', on);
};
onscroll = () => rows(true);
onhashchange = route;
onresize = () => view.draw && paint();
setInterval(tick, 1e3);
setInterval(renew, 1e4);

/* Who may not look is asked for a token. */
function askToken(e) {
	show(main, html`<section class="head"><h1>Who are you?</h1><p>${e.message}.</p><form class="cmds">
<input type="password" name="token" aria-label="Token" placeholder="Token" required autocomplete="off"><button>Look</button></form></section>`);
	$('form', main).onsubmit = e => {
		e.preventDefault();
		sessionStorage.setItem('token', e.target.token.value.trim());
		begin();
	};
}

async function begin() {
	try {
		const [said, who] = await Promise.all([ask('now'), ask('me').catch(() => ({}))]);
		me = who;
		happened('now', said);
		live();
	} catch (e) {
		if (e.status === 401 || e.status === 403) return askToken(e);
		show(main, viewFailed(e));
		setTimeout(begin, 3e3);
	}
}
begin();
