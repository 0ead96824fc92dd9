/* Policies page: the objects that each rule affects, a region's bundle versions, and a line diff between two of them. */

const DIFF_MAX = 4e6; /* Limit on the line pairs that are compared. */

const splitLines = text => text ? text.replace(/\n$/, '').split('\n') : [];

/* Computes a line diff by longest common subsequence, with three lines of context. */
function diff(a, b) {
	const out = [], tail = [];
	a = splitLines(a);
	b = splitLines(b);
	while (a.length && b.length && a.at(-1) === b.at(-1)) { tail.unshift([' ', a.pop()]); b.pop(); }
	while (a.length && a[0] === b[0]) { out.push([' ', a.shift()]); b.shift(); }
	const all = a.length * b.length > DIFF_MAX, lcs = Array.from({ length: a.length + 1 }, () => new Uint16Array(all ? 0 : b.length + 1));
	for (let i = a.length; i-- && !all;)
		for (let j = b.length; j--;)
			lcs[i][j] = a[i] === b[j] ? 1 + lcs[i + 1][j + 1] : Math.max(lcs[i + 1][j], lcs[i][j + 1]);
	for (let i = 0, j = 0; i < a.length || j < b.length;) {
		if (i < a.length && a[i] === b[j]) { out.push([' ', a[i++]]); j++; }
		else if (j >= b.length || i < a.length && (all || lcs[i + 1][j] >= lcs[i][j + 1])) out.push(['-', a[i++]]);
		else out.push(['+', b[j++]]);
	}
	out.push(...tail);
	return out.filter((_, n) => out.slice(Math.max(0, n - 3), n + 4).some(l => l[0] !== ' '));
}

const fileCache = new Map; /* Versions are immutable, so their files are cached. */
function loadFiles(region, version) {
	const path = `bundles/${encodeURIComponent(region)}/${version}`;
	if (!fileCache.has(path)) fileCache.set(path, request(path).catch(e => { fileCache.delete(path); throw e; }));
	return fileCache.get(path);
}

async function loadPolicies(region, version, other) {
	const all = await request('bundles'), names = Object.keys(all).sort(), name = region ?? names[0], r = all[name];
	if (!r?.versions.length) return { names, region: name };
	const numbered = n => r.versions.find(v => v.version === +n), before = v => r.versions.find(x => x.version < v.version);
	const active = numbered(r.active), candidate = r.rollout?.phase !== 'done' && !r.rollout?.aborted && r.rollout?.version;
	const shown = numbered(version) ?? numbered(candidate) ?? active ?? r.versions[0];
	const base = numbered(other) ?? (shown === active || !active ? before(shown) : active) ?? shown;
	const pair = [base, shown].sort((a, b) => a.version - b.version);
	const files = await Promise.all(pair.map(v => loadFiles(name, v.version))).catch(e => e);
	const usage = files instanceof Error ? {} : await request(`rules/${encodeURIComponent(name)}`).catch(error => ({ error }));
	return { names, region: name, r, active, shown, base, two: pair, files, usage };
}

/* Links the objects that a rule affects. Only agents see the requests that `exempt` judges. */
function renderAffected({ kind, count, objects }) {
	if (!count) return html`<span class="dim">${kind === 'exempt' ? 'is checked for each request' : 'matches nothing'}</span>`;
	return html`${objects.map(({ key, effect }, i) => html`${i > 0 && ', '}<a href="#/${key}" title="${key}" class="${EFFECT_CLASSES[effect]}">${
		key.split('/')[1]}/${parseKey(key).name}${effect !== 'satisfied' && ` (${effect})`}</a>`)}${count > objects.length && ` and ${count - objects.length} more`}`;
}

function renderUsage({ version, evaluated, rules = [], error }) {
	if (error) return html`<p class="rules dim">The rules cannot be listed: ${error.message}.</p>`;
	return rules.length > 0 && html`<section class="rules"><h2>Rules of version ${version}, evaluated for ${pluralize(evaluated, 'object')}</h2>
<table class="table"><tr><th>Rule<th>Reason<th>Affects now${rules.map(rule => html`<tr><td><code>${rule.kind}</code>
<td>${rule.reason ?? 'a computed reason'} <span class="dim">${rule.file}:${rule.line}</span><td>${renderAffected(rule)}`)}</table></section>`;
}

function viewPolicies({ names, region, r, active, shown, base, two: pair, files, usage }) {
	if (!r) return html`<section class="head"><h1>The built-in policy decides${region && ' in ' + region}</h1>
<p>No policy of your own has been pushed. Your rules add floors, ceilings and warnings to the built-in behavior.</p>
<div class="commands">${commandButton('regent policy default')}${commandButton(`regent bundle push DIR --region ${region ?? 'REGION'}`)}</div></section>`;
	const rest = r.versions.filter(v => v !== shown), [a, b] = pair;
	return html`<section class="head"><h1>${active ? `Version ${active.version}` : 'No version'} is active in ${region}</h1>
<p>${active && `Since ${formatTime(r.since)}${active.note ? `: “${active.note}”` : ''}, by ${active.user}.`}</p>${viewRollout(region, r.rollout)}
<div class="commands">${active && !isInProgress(r.rollout) && html`${commandButton(`regent bundle rollback --region ${region}`)}${canOperate(region) && actionButton('rollback', region)}
<span class="dim">returns to what applied before</span>`}</div></section>
<div class="toolbar">${names.length > 1 && names.map(k => html`<button data-href="#/policies/${k}" aria-pressed="${k === region}">${k}</button>`)}</div>
${renderUsage(usage)}<div class="columns"><ol class="versions">${r.versions.map(v => html`<li class="${v === shown && 'selected'}">
<button data-href="#/policies/${region}/${v.version}" aria-pressed="${v === shown}"><b>${v.version}</b>
<span>${v.note || html`<span class="dim">no note</span>`}</span>${rolloutTag(r.rollout, v.version) || html`
<span class="tag observed">${v === active && html`${icon('ok')}active`}</span>`}
<small>${formatTime(v.time)} by ${v.user}</small></button></li>`)}</ol>
<div><div class="toolbar spread"><h2>${a === b ? `Version ${b.version}` : `From version ${a.version} to ${b.version}`}</h2>
${rest.length > 0 && html`<label class="dim">compare ${shown.version} with
<select data-compare="${region}/${shown.version}">${rest.map(v => html`<option ${v === base && 'selected'}>${v.version}`)}</select></label>`}
${shown !== active && commandButton(`regent bundle activate --region ${region} --version ${shown.version}`)}</div>
${files instanceof Error ? html`<p class="dim">${files.message}.</p>` : renderDiff(...files)}</div></div>${viewAnalysis(region, r, shown)}`;
}

/* Renders the diff between two versions, or the files of a single one. */
function renderDiff(A, B) {
	const names = [...new Set([...Object.keys(A), ...Object.keys(B)])].sort();
	const all = names.map(f => [f, A === B ? splitLines(B[f]).map(l => [' ', l]) : diff(A[f], B[f])]).filter(f => f[1].length);
	if (!all.length) return html`<p class="dim">The files are identical.</p>`;
	return html`<div class="diff"><pre>${all.map(([name, lines]) => html`<span class="file-name">${name}</span>${lines.map(([sign, text]) =>
		html`<span class="${{ '+': 'added', '-': 'removed' }[sign]}">${sign} ${text}</span>`)}`)}</pre></div>`;
}
