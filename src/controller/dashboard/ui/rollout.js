/* A version on its way, beside the one that decides: when and where it decided otherwise (src/controller/rollout/divergence.h). It is
 * one script with page.js, and stands behind that: so it has only functions, which are there from the beginning. */

function isOn(o) { return o?.course === 'going' || o?.course === 'waiting'; }

/* Below the first line. */
function viewRollout(region, o) {
	if (!o || o.course === 'done') return null;
	const does = { replay: 'decides the last hours again', shadow: 'runs in shadow beside it: it is asked, and nothing comes of it',
		canary: 'decides for a few, as a canary' }[o.step];
	return isOn(o) ? html`<p>Version ${o.version} ${does}. ${comesNext(o)}</p>
<div class="cmds">${cmd(`regent rollout abort --region ${region}`)}<span class="dim">takes it back</span></div>` :
		html`<p>Version ${o.version} stopped at ${o.step}: ${o.reason}.</p>`;
}

function comesNext({ step, course, release: r, compared: c }) {
	if (course === 'waiting') return 'It goes on when somebody resumes it.';
	const left = r?.[step + '_s'] - (c?.seconds ?? 0);
	return step === 'replay' || isNaN(left) ? '' :
		`Unless a rule stops it, it decides for ${step === 'shadow' && r.canary_s !== 0 ? 'a few' : 'all'} in ${span(left)}, by itself.`;
}

function rolloutTag(o, version) {
	return o?.version === version && o.course !== 'done' && (isOn(o) ?
		html`<span class="tag pol">${icon(o.step)}${o.step}</span>` : html`<span class="tag warn">${icon('stuck')}stopped</span>`);
}

/* The times in which all targets together were to have more or fewer replicas, in words. */
function spells(periods, was) {
	const way = p => Math.abs(p.then - p.now) > p.now * .03 && (p.then < p.now ? 'fewer' : 'more');
	const all = runs(periods.map(p => [p.from, way(p)]), r => r[1], Math.min(time(), periods.at(-1).to));
	return html`<ol class="spells">${all.slice(-6).map(([from, to, word]) => {
		const mean = what => total(periods.filter(p => p.from >= from && p.from < to), what);
		const [now, then] = [mean('now'), mean('then')].map(n => n / mean('ticks'));
		return html`<li><b>${when(from)} to ${when(to)}: ${word} replicas</b>. On average it asked for ${+then.toFixed(1)} in all, version ${was} for
${+now.toFixed(1)}${now > 0 && ` (${Math.round(Math.abs(then / now - 1) * 100)} % ${word})`}.`;
	})}${periods.some(p => !way(p)) && html`<li class="dim">${all.length ? 'At other times' : 'All the time'} about as many replicas in all.`}</ol>`;
}

function total(periods, what) { return periods.reduce((n, p) => n + p[what], 0); }

/* The replicas of both, and below them the share of decisions that differ. */
function twoLines(periods, version, was) {
	const from = periods[0].from, to = periods.at(-1).to, share = along(from, to, 100), x = t => px(share(t)) + '%';
	const rows = periods.flatMap(p => [[p.from, p.now / p.ticks, p.then / p.ticks], [p.to]]);
	const top = Math.max(1, ...rows.flatMap(r => r.slice(1))), y = v => 96 - v / top * 80;
	const every = [60, 300, 900, 3600, 7200, 21600].find(s => to - from <= s * 7) ?? 43200, hours = [];
	for (let t = Math.ceil(from / every) * every; t < to; t += every) hours.push(t);
	return html`<svg width="100%" height="156" role="img" aria-label="Replicas of both versions by time">
<text y="10">replicas asked for, of all targets: ${Math.round(top)} at most</text><text y="112">how often it differs</text>
<svg viewBox="0 0 100 156" preserveAspectRatio="none"><path class="grid" d="M0 96H100"/>
${[['want', 1], ['raw', 2]].map(([cls, column]) => html`<path class="${cls}" d="${line(steps(rows, column, share, y, to))}"/>`)}
${periods.map(p => { const h = .5 + 20 * p.differ / (p.targets || 1);
		return html`<rect class="fp" x="${px(share(p.from))}" width="${px((share(p.to) - share(p.from)) * .85)}" y="${px(138 - h)}" height="${px(h)}"/>`; })}</svg>
${hours.map(t => html`<text class="${t > from && 'm'}" x="${x(t)}" y="153">${clock(t)}</text>`)}</svg>
<div class="leg"><span><svg><path class="want" d="M0 6H22"/></svg>version ${was}</span>
<span><svg><path class="raw" d="M0 6H22"/></svg>version ${version}</span></div>`;
}

function mostTable(most, version, was) {
	const said = (key, n) => split(key).circuit ? n ? 'denies calls' : 'lets all pass' : n;
	return html`<div class="scroll"><table class="kv"><tr><th>where it differs most<th>farthest apart<th class="num">version ${was}
<th class="num">version ${version}<th class="num">times</tr>${most.map(m => html`<tr>
<td><a href="#/${m.key}@${day(m.at)}T${clock(m.at, true)}Z">${m.key}</a><td>${when(m.at)}<td class="num">${said(m.key, m.now)}
<td class="num">${said(m.key, m.then)}<td class="num" title="${when(m.first)} to ${when(m.last)}">${m.times.toLocaleString('en')}`)}</table></div>`;
}

/* What one step found. Of a replay only the sums are known. */
function stepFound({ step, compared: c = {} }, version, was) {
	const periods = (c.periods ?? []).map(([from, to, ticks, targets, differ, now, then]) => ({ from, to, ticks, targets, differ, now, then }));
	const [differ, asked] = ['differ', 'targets'].map(what => periods.length ? total(periods, what) : c[what] ?? 0);
	const lead = { replay: `Replayed over the ${span(c.seconds)} before it came,`, shadow: 'In shadow', canary: 'As a canary' }[step];
	return asked > 0 && html`<section class="found"><h2>${lead}${periods.length > 0 && ` since ${when(periods[0].from)},`} version ${version}
would have decided otherwise ${differ.toLocaleString('en')} of ${many(asked, 'time')} (${+(100 * differ / asked).toFixed(1)} %)</h2>
${periods.length ? [spells(periods, was), twoLines(periods, version, was)] :
		c.ticks > 0 && html`<p>It asked for ${many(Math.round((c.then ?? 0) / c.ticks), 'replica')} in all, and version ${was} for ${Math.round((c.now ?? 0) / c.ticks)}.</p>`}
${c.most?.length > 0 && mostTable(c.most, version, was)}</section>`;
}

/* Of all its steps, the newest first. */
function viewFound(region, { rollout: o, active }, shown) {
	if (o?.version !== shown.version || o.course === 'done') return null;
	return html`${[...o.passed ?? [], o].reverse().map(step => stepFound(step, o.version, active))}
<div class="cmds found">${cmd(`regent rollout status --region ${region}`)}</div>`;
}
