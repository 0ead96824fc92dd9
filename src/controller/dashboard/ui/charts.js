/* SVG chart primitives: step lines, curves, circuit state bands and time axes. */

/* A step is a row [time, value, ...] that holds until the next one; null is a gap. The API sends times relative to `from`,
 * and this function makes them absolute. */
const withAbsoluteTimes = (history, from) =>
	({ ...history, steps: (history.steps ?? []).map(([t, ...row]) => [from + t, ...row]) });

/* Maps each selectable time range to its tick interval, in seconds. */
const RANGES = { 120: 30, 600: 120, 3600: 600, 10800: 1800 }, RANGE_MAX = 10800;
const DETAIL_RANGES = { ...RANGES, 86400: 14400, 604800: 86400 }; /* The detail view also loads older history. */
const fitRange = since => +(Object.keys(RANGES).find(s => serverTime() - since < s) ?? RANGE_MAX);
/* Returns the range that includes the time `at`, or 0 if the default range does. */
const rangeIncluding = at => serverTime() - at < RANGE_MAX || !at ? 0 : +(Object.keys(DETAIL_RANGES).find(s => serverTime() - at < s) ?? 604800);
const formatRange = s => s < 3600 ? `${s / 60} min` : s < 172800 ? `${s / 3600} h` : `${s / 86400} days`;

const px = v => v.toFixed(1);
const timeScale = (from, to, width, left = 0) =>
	t => left + (Math.min(to, Math.max(from, t)) - from) / (to - from) * width;

/* Returns the rows in a time range, with the first one clipped to its start. */
function clipRows(rows, from, to) {
	const first = rows.findLastIndex(r => r[0] <= from);
	return rows.slice(Math.max(0, first)).filter(r => r[0] < to).map(r => r[0] < from ? [from, ...r.slice(1)] : r);
}

/* Returns [from, to, value] for each run of equal, non-empty values. Runs at most `gap` apart are merged. */
function findRuns(rows, getValue, end, gap = 0) {
	const all = [];
	rows.forEach((row, i) => {
		const v = getValue(row), to = rows[i + 1]?.[0] ?? end, last = all.at(-1);
		if (v == null || v === false || v === '') return;
		if (last && last[2] === v && row[0] - last[1] <= gap) last[1] = to;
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

/* Returns a line through evenly spaced samples, as one SVG path per gapless segment. */
function curveSegments(values, x, y) {
	const segments = [];
	values.forEach((v, i) => {
		if (v == null) return;
		if (values[i - 1] == null) segments.push({ left: px(x(i)), d: `M${px(x(i))} ${px(y(v))}h.1` });
		else segments.at(-1).d += `L${px(x(i))} ${px(y(v))}`;
	});
	return segments;
}
const linePath = segments => segments.map(p => p.d).join('');
const areaPath = (segments, base) => segments.map(p => `${p.d}V${px(base)}H${p.left}z`).join('');

/* Returns the area between two series of evenly spaced samples, as an SVG path. A single sample becomes a narrow bar. */
function bandPath(low, high, x, y) {
	const points = low.map((v, i) => [i, v != null && high[i] != null]);
	return findRuns(points, p => p[1], points.length).map(([a, b]) => {
		const edge = values => values.slice(a, b).map((v, k) => `${px(x(a + k))} ${px(y(v))}`);
		return b - a > 1 ? `M${[...edge(high), ...edge(low).reverse()].join('L')}z` : `M${edge(high)}h-3V${px(y(low[a]))}h3z`;
	}).join('');
}

/* Draws a circuit's states: a thin line when closed, a band when open, and a tick above it when half-open. */
const stateBand = (rows, x, y, end, height) => [
	{ state: 'closed', gap: 0, cls: 'fill-closed', top: y + height - 2, h: 2 },
	{ state: 'open', gap: 60, cls: 'fill-critical', top: y, h: height },
	{ state: 'half_open', gap: 0, cls: 'fill-half-open', top: y - 5, h: 4 },
].map(({ state, gap, cls, top, h }) => findRuns(rows, r => r[1] === state, end, gap).map(([a, b]) =>
	html`<rect class="${cls}" x="${px(x(a))}" width="${px(Math.max(1.5, x(b) - x(a)))}" y="${top}" height="${h}"/>`));

/* Draws the observed replicas, the proposal where it differs from the decision, and the desired replicas. */
function replicaChart(rows, x, y, base, end) {
	const observed = stepSegments(rows, 3, x, y, end);
	return html`<path class="observed-area" d="${areaPath(observed, base)}"/><path class="observed-line" d="${linePath(observed)}"/>
${findRuns(rows, r => r[1] !== r[2] && r[1], end, 60).map(([a, b, v]) =>
		html`<path class="proposed" d="M${px(x(a))} ${px(y(v))}H${px(Math.max(x(b), x(a) + 2))}"/>`)}
<path class="desired" d="${linePath(stepSegments(rows, 2, x, y, end))}"/>`;
}

const legend = more => html`<div class="legend"><span><svg><path class="proposed" d="M0 6H22"/></svg>proposed</span>
<span><svg><path class="desired" d="M0 6H22"/></svg>desired</span>
<span><svg><path class="observed-area" d="M0 1H22V12H0z"/></svg>observed</span>${more}</div>`;
