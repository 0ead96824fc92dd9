/* Rollout analysis on the policies page: when and where the candidate version diverged from the active one. */

function isInProgress(rollout) { return rollout?.phase === 'going' || rollout?.phase === 'waiting'; }

/* Renders the rollout's status for the page header. */
function viewRollout(region, rollout) {
	if (!rollout || rollout.phase === 'done') return null;
	const activity = { replay: 'is being backtested on recent history', shadow: 'is running in shadow: it is evaluated, but its results are not applied',
		canary: 'is running as a canary on a subset of the objects' }[rollout.step];
	return isInProgress(rollout) ? html`<p>Version ${rollout.version} ${activity}. ${describeNextStep(rollout)}</p>
<div class="commands">${commandButton(`regent rollout abort --region ${region}`)}<span class="dim">aborts the rollout</span></div>` :
		html`<p>Version ${rollout.version} stopped at ${rollout.step}: ${rollout.reason}.</p>`;
}

function describeNextStep({ step, phase, release: rules, compared }) {
	if (phase === 'waiting') return 'The rollout is paused until an operator resumes it.';
	const left = rules?.[step + '_s'] - (compared?.seconds ?? 0);
	return step === 'replay' || isNaN(left) ? '' :
		`Unless a rollout rule stops it, it becomes ${step === 'shadow' && rules.canary_s !== 0 ? 'a canary' : 'active'} in ${formatDuration(left)}.`;
}

function rolloutTag(rollout, version) {
	return rollout?.version === version && rollout.phase !== 'done' && (isInProgress(rollout) ?
		html`<span class="tag policy">${icon(rollout.step)}${rollout.step}</span>` : html`<span class="tag warn">${icon('stuck')}stopped</span>`);
}

/* Lists the periods in which the candidate proposed more or fewer replicas in total. */
function renderPeriods(periods, activeVersion) {
	const trendOf = p => Math.abs(p.candidate - p.current) > p.current * .03 && (p.candidate < p.current ? 'fewer' : 'more');
	const all = findRuns(periods.map(p => [p.from, trendOf(p)]), r => r[1], Math.min(serverTime(), periods.at(-1).to));
	return html`<ol class="periods">${all.slice(-6).map(([from, to, trend]) => {
		const mean = field => total(periods.filter(p => p.from >= from && p.from < to), field);
		const [current, candidate] = [mean('current'), mean('candidate')].map(n => n / mean('ticks'));
		return html`<li><b>${formatTime(from)} to ${formatTime(to)}: ${trend} replicas</b>. On average it proposed ${+candidate.toFixed(1)} in total, against
${+current.toFixed(1)} by version ${activeVersion}${current > 0 && ` (${Math.round(Math.abs(candidate / current - 1) * 100)}% ${trend})`}.`;
	})}${periods.some(p => !trendOf(p)) && html`<li class="dim">${all.length ? 'At other times' : 'Throughout'}, both versions proposed about the same total.`}</ol>`;
}

function total(periods, field) { return periods.reduce((n, p) => n + p[field], 0); }

/* Plots the replicas that both versions proposed and, below them, the share of decisions that differ. */
function comparisonChart(periods, version, activeVersion) {
	const from = periods[0].from, to = periods.at(-1).to, share = timeScale(from, to, 100), x = t => px(share(t)) + '%';
	const rows = periods.flatMap(p => [[p.from, p.current / p.ticks, p.candidate / p.ticks], [p.to]]);
	const top = Math.max(1, ...rows.flatMap(r => r.slice(1))), y = v => 96 - v / top * 80;
	const every = [60, 300, 900, 3600, 7200, 21600].find(s => to - from <= s * 7) ?? 43200, hours = [];
	for (let t = Math.ceil(from / every) * every; t < to; t += every) hours.push(t);
	return html`<svg width="100%" height="156" role="img" aria-label="Replicas of both versions over time">
<text y="10">total proposed replicas (peak ${Math.round(top)})</text><text y="112">share of differing decisions</text>
<svg viewBox="0 0 100 156" preserveAspectRatio="none"><path class="grid" d="M0 96H100"/>
${[['desired', 1], ['proposed', 2]].map(([cls, column]) => html`<path class="${cls}" d="${linePath(stepSegments(rows, column, share, y, to))}"/>`)}
${periods.map(p => { const h = .5 + 20 * p.differ / (p.targets || 1);
		return html`<rect class="fill-policy" x="${px(share(p.from))}" width="${px((share(p.to) - share(p.from)) * .85)}" y="${px(138 - h)}" height="${px(h)}"/>`; })}</svg>
${hours.map(t => html`<text class="${t > from && 'anchor-middle'}" x="${x(t)}" y="153">${formatClock(t)}</text>`)}</svg>
<div class="legend"><span><svg><path class="desired" d="M0 6H22"/></svg>version ${activeVersion}</span>
<span><svg><path class="proposed" d="M0 6H22"/></svg>version ${version}</span></div>`;
}

function divergenceTable(divergences, version, activeVersion) {
	const formatValue = (key, n) => parseKey(key).circuit ? n ? 'denies calls' : 'allows calls' : n;
	return html`<div class="scroll"><table class="table"><tr><th>largest divergences<th>peak at<th class="num">version ${activeVersion}
<th class="num">version ${version}<th class="num">times</tr>${divergences.map(m => html`<tr>
<td><a href="#/${m.key}@${formatDate(m.at)}T${formatClock(m.at, true)}Z">${m.key}</a><td>${formatTime(m.at)}<td class="num">${formatValue(m.key, m.current)}
<td class="num">${formatValue(m.key, m.candidate)}<td class="num" title="${formatTime(m.first)} to ${formatTime(m.last)}">${m.times.toLocaleString('en')}`)}</table></div>`;
}

/* Renders the result of one rollout step. A backtest has only totals. */
function renderStepResult({ step, compared: comparison = {} }, version, activeVersion) {
	const periods = (comparison.periods ?? []).map(([from, to, ticks, targets, differ, current, candidate]) => ({ from, to, ticks, targets, differ, current, candidate }));
	const [differ, nDecisions] = ['differ', 'targets'].map(field => periods.length ? total(periods, field) : comparison[field] ?? 0);
	const lead = { replay: `In a backtest over ${formatDuration(comparison.seconds)},`, shadow: 'In shadow', canary: 'As a canary' }[step];
	return nDecisions > 0 && html`<section class="analysis"><h2>${lead}${periods.length > 0 && ` since ${formatTime(periods[0].from)},`} version ${version}
decided differently ${differ.toLocaleString('en')} of ${pluralize(nDecisions, 'time')} (${+(100 * differ / nDecisions).toFixed(1)}%)</h2>
${periods.length ? [renderPeriods(periods, activeVersion), comparisonChart(periods, version, activeVersion)] :
		comparison.ticks > 0 && html`<p>It proposed ${pluralize(Math.round((comparison.candidate ?? 0) / comparison.ticks), 'replica')} in total, against ${Math.round((comparison.current ?? 0) / comparison.ticks)} by version ${activeVersion}.</p>`}
${comparison.divergences?.length > 0 && divergenceTable(comparison.divergences, version, activeVersion)}</section>`;
}

/* Renders the results of all rollout steps, newest first. */
function viewAnalysis(region, { rollout, active }, shown) {
	if (rollout?.version !== shown.version || rollout.phase === 'done') return null;
	return html`${[...rollout.passed ?? [], rollout].reverse().map(step => renderStepResult(step, rollout.version, active))}
<div class="commands analysis">${commandButton(`regent rollout status --region ${region}`)}</div>`;
}
