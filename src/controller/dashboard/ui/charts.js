/* SVG chart primitives: step lines, circuit state bands and axes. Nothing is interpolated, joined or extended past its data. */

/* A step is a row [time, value, ...] that holds until the next one; null is a gap. The API sends times relative to `from`,
 * and this function makes them absolute. */
const withAbsoluteTimes = (object, { from, to, step }) =>
	({ ...object, from, to, step, steps: (object.steps ?? []).map(([t, ...row]) => [from + t, ...row]) });
/* Converts lists with one value per interval to steps, with a column for each list. */
const sampleRows = ({ from, step }, ...lists) => [...lists[0], null].map((_, i) => [from + i * step, ...lists.map(l => l[i])]);

/* The selectable time ranges and the possible tick intervals, in seconds. */
const RANGES = [120, 600, 1800, 3600, 10800, 86400, 604800], TICKS = [10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14400, 21600, 43200, 86400];
/* Returns the range from the time `since` until `to`, but at least a minute and at most `max`. */
const fitRange = (since, to, max) => Math.max(60, Math.min(max, to - since));
/* Returns the shortest tick interval whose labels do not touch in `width` pixels. */
const tickInterval = (range, width) => TICKS.find(s => s / range * width >= (s < 60 ? 80 : 60) + width / 25) ?? 2 * TICKS.at(-1);
const formatRange = s => s < 3600 ? `${s / 60} min` : s < 172800 ? `${s / 3600} h` : `${s / 86400} days`;

const px = v => v.toFixed(1);
const timeScale = (from, to, width, left = 0) =>
	t => left + (Math.min(to, Math.max(from, t)) - from) / (to - from) * width;

/* Returns the times in a range that are multiples of `every` in local time. */
function timeTicks(from, to, every) {
	const ticks = [];
	for (let t = Math.ceil((from + zoneOffset(from)) / every) * every; t - zoneOffset(to) < to; t += every)
		ticks.push(t - zoneOffset(t - zoneOffset(t)));
	return ticks;
}

/* Rounds a magnitude up to a number that is round, and whose half is too. */
function roundUp(v) {
	const unit = 10 ** Math.floor(Math.log10(v));
	return v && [1, 2, 3, 4, 6, 8, 10].find(n => n * unit >= v * .9999) * unit;
}

/* Returns the rows in a time range, with the first one clipped to its start. */
function clipRows(rows, from, to) {
	const first = rows.findLastIndex(r => r[0] <= from);
	return rows.slice(Math.max(0, first)).filter(r => r[0] < to).map(r => r[0] < from ? [from, ...r.slice(1)] : r);
}

/* Returns [from, to, value] for each run of equal, non-empty values. */
function findRuns(rows, getValue, end) {
	const all = [];
	rows.forEach((row, i) => {
		const v = getValue(row), to = rows[i + 1]?.[0] ?? end, last = all.at(-1);
		if (v == null || v === false || v === '') return;
		if (last && last[2] === v && row[0] === last[1]) last[1] = to;
		else all.push([row[0], to, v]);
	});
	return all;
}

/* Returns a step line as one SVG path per gapless segment. */
function stepSegments(rows, column, x, y, end) {
	const segments = [];
	let to = null;
	for (const [a, b, v] of findRuns(rows, r => r[column], end)) {
		if (a !== to) segments.push({ left: px(x(a)), d: `M${px(x(a))} ${px(y(v))}` });
		segments.at(-1).d += `V${px(y(v))}H${px(x(b))}`;
		to = b;
	}
	return segments;
}

const linePath = segments => segments.map(p => p.d).join('');
const areaPath = (segments, base) => segments.map(p => `${p.d}V${px(base)}H${p.left}z`).join('');

/* Draws a circuit's state: a thin line when closed, a low band when half-open, and a full band when open. */
function stateShape(state, left, right, y, height, title) {
	const [cls, h] = { open: ['fill-critical', height], half_open: ['fill-half-open', height * .6] }[state] ?? ['fill-closed', 2];
	return html`<rect class="${cls}" x="${px(left)}" width="${px(Math.max(1, right - left))}" y="${px(y + height - h)}" height="${px(h)}"><title>${title}</title></rect>`;
}
const stateBand = (rows, x, y, end, height) => findRuns(rows, r => r[1], end).map(([a, b, state]) =>
	stateShape(state, x(a), x(b), y, height, `${labelOf(state)} from ${formatClock(a, 1)} to ${formatClock(b, 1)}`));

/* Draws the observed replicas, the proposal where it differs from the decision, and the desired replicas. */
function replicaChart(rows, x, y, base, end) {
	const observed = stepSegments(rows, 3, x, y, end);
	return html`<path class="observed-area" d="${areaPath(observed, base)}"/><path class="observed-line" d="${linePath(observed)}"/>
${findRuns(rows, r => r[1] !== r[2] && r[1], end).map(([a, b, v]) =>
		html`<path class="proposed" d="M${px(x(a))} ${px(y(v))}H${px(Math.max(x(b), x(a) + 2))}"/>`)}
<path class="desired" d="${linePath(stepSegments(rows, 2, x, y, end))}"/>`;
}

/* Draws the floor and the ceiling of rules, each with a shaded edge on the side that it forbids. A ceiling above `top` is left out. */
function ruleLimits(rows, x, y, top, end) {
	const limits = rows.map(r => [r[0], r[5]?.at_least, r[5]?.at_most <= top ? r[5].at_most : null]);
	return [['floor', 1, 6], ['ceiling', 2, -6]].map(([name, column, depth]) => findRuns(limits, r => r[column], end).map(([a, b, v]) =>
		limitShape(name, x(a), x(b), y(v), depth)));
}
const limitShape = (name, left, right, y, depth) => html`<g class="${name}"><path class="edge" d="M${px(left)} ${px(y)}H${px(right)}v${depth}H${px(left)}z"/>
<path d="M${px(left)} ${px(y)}H${px(right)}"/></g>`;

const legend = more => html`<div class="legend"><span><svg><path class="proposed" d="M0 6H22"/></svg>proposed</span>
<span><svg><path class="desired" d="M0 6H22"/></svg>desired</span>
<span><svg><path class="observed-area" d="M0 1H22V12H0z"/></svg>observed</span>${more}</div>`;
