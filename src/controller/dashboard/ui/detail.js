/* Detail page of one target or circuit: its timeline, and the explanation of the selected decision. */

const POINTS = 180, LANES_MAX = 8;
let selectedRange = 0; /* Selected time range in seconds; 0 fits the available history. */
const limitCache = new Map; /* Cached by region and version, because not every explanation has them. */

async function loadObject(key, at) {
	if (rangeIncluding(at) > selectedRange && view?.data?.at !== at) selectedRange = rangeIncluding(at);
	const to = Math.ceil(serverTime()), range = Math.max(RANGE_MAX, selectedRange), from = to - range;
	const span = `from=${from}&to=${to}&points=${POINTS}`;
	const [series, explanation] = await Promise.all([request(`history/${encodeKey(key)}?${span}`).catch(e => ({ error: e })),
		request(`explain/${encodeKey(key)}${at ? '?at=' + at : ''}`).catch(e => ({ error: e }))]);
	if (series.error && explanation.error) throw explanation.error;
	const version = `${parseKey(key).region} ${explanation.decision?.version}`;
	if (explanation.rules?.limits) limitCache.set(version, explanation.rules.limits);
	return { key, at, to, range, series: withAbsoluteTimes(series, series.from), explanation, limits: limitCache.get(version) };
}

/* Returns the policy's limit for a metric. p99_latency_ms also matches a limit named latency_ms. */
const findLimit = (limits, name, circuit) =>
	[circuit ? 'circuit_' + name : name, name.replace(/^p\d+_/, '')].map(n => limits?.[n]).find(v => typeof v === 'number');

/* The vertically stacked charts of a timeline. */
class Lanes {
	constructor(width, from, to) {
		Object.assign(this, { width, from, to, y: 62, out: [], left: width > 700 ? 140 : 92, right: width > 700 ? 76 : 1 });
		this.plot = width - this.left - this.right;
		this.x = timeScale(from, to, this.plot, this.left);
	}
	add(name, height, below, value, body) {
		const { y, width } = this;
		this.out.push(html`<line class="grid" x1="0" x2="${width}" y1="${y}" y2="${y}"/><text class="lane-label" x="0" y="${y + 18}">${name}</text>
<text x="0" y="${y + 33}">${below}</text>${this.right > 1 && html`<text class="lane-label anchor-end" x="${width}" y="${y + 18}">${value}</text>`}`,
		body(y + 6, height - 12));
		this.y += height;
	}
	signal(name, values, limit, value) {
		const top = Math.max(limit * 1.15 || 0, ...values) || 1, x = i => this.left + i / (values.length - 1) * this.plot;
		this.add(humanize(name.replace(/_ms$/, '')), 56, limit != null && `limit ${formatMetric(name, limit)}`, value, (y, h) => {
			const at = v => y + h - v / top * h, segments = curveSegments(values, x, at), id = 'above-' + name;
			return html`<path class="metric" d="${linePath(segments)}"/>${limit != null && html`<clipPath id="${id}">
<rect x="${this.left}" width="${this.plot}" y="${y - 4}" height="${px(Math.max(0, at(limit) - y + 4))}"/></clipPath>
<path class="over-limit" clip-path="url(#${id})" d="${areaPath(segments, at(0))}"/>
<line class="limit" x1="${this.left}" x2="${this.left + this.plot}" y1="${px(at(limit))}" y2="${px(at(limit))}"/>`}`;
		});
	}
	forecast(signal, [load, expected, provide], value) {
		const top = Math.max(...load, ...provide) * 1.05 || 1, x = i => this.left + i / (load.length - 1) * this.plot;
		this.add('forecast', 110, signal === 'cpu' ? 'replicas of CPU' : 'requests/s', value, (y, h) => {
			const at = v => y + h - v / top * h;
			return html`<path class="forecast-band" d="${bandPath(expected, provide, x, at)}"/>
<path class="load" d="${linePath(curveSegments(load, x, at))}"/>`;
		});
	}
	replicas(rows, row, bounds) {
		this.add('replicas', 150, bounds && `${bounds.min ?? 0} to ${bounds.max ?? 'any'}`, formatReplicas(row), (y, h) => {
			const top = Math.max(3, ...rows.flatMap(r => r.slice(1, 4))) + .6;
			return replicaChart(rows, this.x, v => y + h - v / top * h, y + h, this.to);
		});
		for (const guard of new Set(rows.map(r => r[4]).filter(Boolean)))
			this.add(humanize(guard), 26, '', row[4] === guard && row[2], (y, h) =>
				findRuns(rows, r => r[4] === guard, this.to, 30).map(([a, b]) => html`<rect class="fill-override" y="${y}" height="${h}"
x="${px(this.x(a))}" width="${px(Math.max(1.5, this.x(b) - this.x(a)))}"/>`));
	}
}
const formatReplicas = ([, , decided, observed]) => decided == null ? observed ?? '–' : observed == null || observed === decided ? decided : `${observed} of ${decided}`;

/* Returns the metrics to plot, starting with those that have a limit. */
function plottedMetrics({ series, limits }, circuit) {
	const all = Object.entries(series.signals ?? {}).map(([name, all]) => ({ name, all, limit: findLimit(limits, name, circuit) }));
	return all.sort((a, b) => (a.limit == null) - (b.limit == null)).slice(0, LANES_MAX);
}

function viewObject(data) {
	const { key, at, to, series, explanation } = data, id = parseKey(key), span = selectedRange || fitRange(Math.min(series.known ?? to, at ?? to));
	const from = data.from = to - span, rows = clipRows(series.steps, from, to), t = Math.min(to, Math.max(from, at ?? to));
	const row = rows.findLast(r => r[0] <= t) ?? [], last = rows.at(-1) ?? [0, explanation.object?.state, explanation.object?.desired];
	const alert = overview.alerts.find(n => n.key === key), lanes = new Lanes(main.clientWidth, from, to);
	if (id.circuit) lanes.add('state', 40, '', humanize(row[1] ?? '–'), (y, h) => stateBand(rows, lanes.x, y + 10, to, h - 12));
	const visible = all => all.slice(-1 - Math.ceil(span / data.range * all.length));
	const selected = all => all.at(-1 - Math.round((to - t) / data.range * all.length)), { forecast } = series;
	for (const { name, all, limit } of plottedMetrics(data, id.circuit))
		lanes.signal(name, visible(all), limit, formatMetric(name, selected(all)));
	if (forecast) lanes.forecast(forecast.signal, [forecast.load, forecast.expected, forecast.provide].map(visible),
		formatMetric('load', selected(forecast.load)));
	if (!id.circuit) lanes.replicas(rows, row, series.limits);
	const title = id.circuit ? `${id.name} is ${humanize(last[1] ?? 'closed')} in ${id.region}` :
		last[2] == null ? `The size of ${id.name} is unknown` : `${id.name} has ${formatReplicas(last)} ${last[2] === 1 ? 'replica' : 'replicas'}`;
	return html`<section class="head"><p class="key">${key}</p><h1 class="${alert && SEVERITY_TEXT[alert.severity]}">${alert && icon(alert.status)}${title}</h1>
<p>${alert ? `${alert.since ? `Since ${formatTime(alert.since)}. ` : ''}${alert.title}. ${alert.text ?? ''}` : 'Controlled by its policy.'}</p>
<div class="commands">${commandButton(`regent explain ${id.kind} ${key}`)}${renderActions(id, key, last[2] ?? 1, alert?.status === 'override')}</div></section>
<div class="toolbar">${Object.keys(DETAIL_RANGES).map(s => html`<button data-span="${s}" aria-pressed="${+s === span}">${formatRange(s)}</button>`)}
<button data-go="-1">← previous decision</button><button data-go="1">next →</button>
${!id.circuit && legend(html`<span><svg><path class="fill-override" d="M1 2H21V10H1z"/></svg>limited by a guard</span>${forecast && html`
<span><svg><path class="load" d="M0 6H22"/></svg>load</span>
<span><svg><path class="forecast-band" d="M1 2H21V10H1z"/></svg>forecast: expected peak to provisioned</span>`}`)}</div>
${renderTimeline(lanes, key, id, t)}${renderExplanation(id, t, row, data)}`;
}

/* Draws the annotations of the object and its region, in two rows so that labels do not overlap. */
function renderAnnotations({ x, width, from, y }, key, region) {
	const ends = [-99, -99];
	return visibleAnnotations(from).filter(m => (m.key ? m.key === key : m.region === region)).map(m => {
		const p = x(m.t), w = annotationLabel(m).length * 6.6, row = ends[0] < p - 4 ? 0 : 1, left = Math.max(0, Math.min(p - 5, width - w));
		ends[row] = left + w;
		return html`<g><title>${formatClock(m.t, 1)} ${m.user} ${m.text}</title>
<line class="annotation" x1="${px(p)}" x2="${px(p)}" y1="${16 + row * 16}" y2="${y}"/><text x="${px(left)}" y="${12 + row * 16}">${annotationLabel(m)}</text></g>`;
	});
}

function renderTimeline(lanes, key, id, t) {
	const { x, width, left, plot, from, to, y } = lanes, every = DETAIL_RANGES[to - from] * (width > 700 ? 1 : 3), ticks = [];
	const flag = Math.min(left + plot - 32, Math.max(left + 32, x(t)));
	for (let h = Math.ceil(from / every) * every; h < to; h += every)
		if (Math.abs(x(h) - flag) > 50) ticks.push(html`<text class="anchor-middle" x="${px(x(h))}" y="54">${to - from > 172800 ? formatDate(h).slice(5) : formatClock(h, to - from < 600)}</text>`);
	return html`<svg class="timeline" width="${width}" height="${y}" data-left="${left}" data-plot="${plot}" role="img"
aria-label="Timeline of ${key}; the arrow keys select a decision">${ticks}${lanes.out}${renderAnnotations(lanes, key, id.region)}
<line class="selected-time" x1="${px(x(t))}" x2="${px(x(t))}" y1="58" y2="${y}"/><rect class="time-label" x="${px(flag - 32)}" y="40" width="64" height="19" rx="3"/>
<text class="anchor-middle time-label-text" x="${px(flag)}" y="53.500">${formatClock(t, 1)}</text></svg>`;
}

/* Splits a trace line such as "freeze 6 (circuit payments is open)" into guard, count and text. */
const parseTraceLine = text => /^(\S+) ?(.*?) ?(?:\((.*)\))?$/.exec(text)?.slice(1) ?? [text];

/* Renders the guard trace from the proposal to the decision, like `regent explain`. */
function renderTrace(trace, reason) {
	const lines = trace.map(parseTraceLine), top = Math.max(1, ...lines.map(l => parseFloat(l[1]) || 0));
	return html`<ol class="trace">${lines.map(([guard, number, text]) => html`<li>
<span class="${guard === 'raw' && 'policy'}">${{ raw: 'proposed', final: 'desired' }[guard] ?? humanize(guard)}</span><b>${number}</b>
<svg viewBox="0 0 100 10" preserveAspectRatio="none"><rect class="${guard === 'raw' ? 'fill-policy' : 'fill-text'}" width="${px((parseFloat(number) || 0) / top * 100)}" height="10"/></svg>
<span class="dim">${text ?? (guard === 'raw' && reason)}</span></li>`)}</ol>`;
}

/* Explains the decision at the selected time, or the latest evaluation if no time is selected. */
function renderExplanation(id, t, row, { at, explanation, limits }) {
	const { decision = {} } = explanation, shown = at || !explanation.now ? decision : { ...decision, input: undefined, ...explanation.now };
	const trace = shown.trace?.length ? shown.trace : Array.isArray(shown.explanation) ? shown.explanation : [], c = formatClock(t, 1);
	const proposed = row[1] ?? shown.proposed, desired = row.length ? row[2] : shown.desired;
	const limitedBy = trace.map(parseTraceLine).find(p => p[0] === row[4])?.[2] ?? shown.reason;
	const lead = id.circuit ? `At ${c} the circuit was ${humanize(row[1] ?? shown.state ?? 'closed')}` :
		desired == null ? `No data for ${c}` : proposed == null ? `At ${c} the policy returned no result, and the count stayed at ${desired}` :
		`At ${c} the policy proposed ${proposed}, and the decision was ${desired}`;
	return html`<section class="explanation"><p class="lead">${lead}${limitedBy && ': ' + limitedBy}.</p>
<div><h2>${id.circuit ? 'Trace' : 'Guard trace'}</h2>
${id.circuit ? html`<ol>${trace.map(l => html`<li>${l}</li>`)}</ol>` : renderTrace(trace, shown.reason)}
<p class="dim small">${explanation.error?.message ?? lastChange(id, decision)}</p></div>
<div><h2>Policy input</h2>${renderInput(id, shown, explanation, limits)}</div></section>`;
}

function lastChange(id, { time: ns, before, desired, reason, version, status }) {
	const change = before != null && desired != null && before !== desired ? `${before} → ${desired}` : 'Decided';
	return ns && `${change} at ${formatClock(ns / 1e9, 1)} by version ${version} of ${id.region}'s policy${reason ? ': ' + reason : ''}${status?.candidate_divergence ? '; ' + status.candidate_divergence : ''}.`;
}

function renderInput(id, { input, explanation: rules }, explanation, limits) {
	const conditions = Object.values((Array.isArray(rules) ? null : rules) ?? explanation.reason ?? {}).join('\n');
	const more = (title, value) => value && html`<details><summary>${title}</summary><pre>${JSON.stringify(value, null, 2)}</pre></details>`;
	const limit = name => { const l = findLimit(limits, name, id.circuit); return l != null && `limit ${formatMetric(name, l)}`; };
	const status = input?.metric_status ?? {}, metrics = Object.keys({ ...input?.metrics, ...status }).map(name => [name, input.metrics?.[name]]);
	const origin = ({ state, source, age_s: age, error } = {}) => html`<td class="${state && state !== 'fresh' ? SEVERITY_TEXT[1] : 'dim'}">${
		[state !== 'fresh' && state, source, age != null && `${age} s old`, error].filter(Boolean).join(', ')}`;
	return html`${metrics.length ? html`<table class="table">${metrics.map(([name, v]) =>
		html`<tr><td>${name}<td class="num">${formatMetric(name, v)}<td class="dim">${limit(name)}${origin(status[name])}`)}</table>` : input ? html`<p class="dim">No agent is reporting calls.</p>` :
		html`<p class="dim">${explanation.rules_error ?? 'Input not stored: it is kept only for decisions that changed something'}.</p>`}
${conditions && html`<pre>${conditions}</pre>`}${more('Rule values', explanation.rules)}${more('Full input', input)}`;
}

const formatIso = t => new Date(Math.round(t) * 1e3).toISOString().replace('.000', '');
function selectTime(t) { /* undefined selects the latest decision. */
	view.data.at = t && Math.round(t);
	history.replaceState(0, '', `#/${view.key}${t ? '@' + formatIso(t) : ''}`);
	route();
}

/* Selects the previous (-1) or next (1) change. */
function stepDecision(direction) {
	const { series, from, to, at } = view.data, t = at ?? to, rows = clipRows(series.steps, from, to);
	const changes = rows.filter((r, i) => !i || String(r.slice(1)) !== String(rows[i - 1].slice(1))).map(r => Math.ceil(r[0]));
	const next = direction < 0 ? changes.findLast(c => c < Math.floor(t)) : changes.find(c => c > t);
	if (next || direction > 0) selectTime(next);
}
