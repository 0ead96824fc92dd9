/* Cluster page: Raft members and agents. */

function viewCluster({ members, leader, term, agents = {} }) {
	const reachable = members.filter(m => m.hash), n = reachable.length, all = members.length, same = new Set(reachable.map(m => m.hash)).size < 2;
	const newest = Math.max(...reachable.map(m => m.applied)), last = all > 1 && n - 1 < Math.floor(all / 2) + 1;
	return html`<section class="head"><h1 class="${n < all && 'critical'}">${n < all && icon('missing')}${n} of ${pluralize(all, 'controller')} ${all === 1 ? 'is' : 'are'} up</h1>
<p>${leader ? `Controller ${leader} is the leader in term ${term}.` : 'There is no leader, so no writes or decisions are possible.'}
${n > 1 && (same ? 'The state hashes match.' : 'The state hashes differ.')}
${last && 'One more failure loses the quorum; agents would continue with their cached state.'}</p>
<div class="commands">${commandButton('regent cluster status')}${commandButton('regent agent list')}</div></section>
<div class="scroll"><table class="table"><tr><th>controller<th>role<th class="num">applied<th class="num">behind<th>state hash<th class="num">last contact</tr>
${members.map(m => html`<tr><td><b>${m.id}</b><td class="${!m.hash && 'critical'}"><span class="tag">
${icon(!m.hash ? 'missing' : m.role === 'leader' ? 'regent' : 'ok')}${m.role}</span>
<td class="num">${m.applied ?? '–'}<td class="num">${newest - m.applied || '–'}<td>${m.hash ? html`<code>${m.hash.slice(0, 8)}</code>` : 'unknown'}
<td class="num">${m.contact_ms > 0 ? m.contact_ms < 1e3 ? `${m.contact_ms} ms` : `${formatDuration(m.contact_ms / 1e3)} ago` : '–'}`)}</table></div>
${renderAgents(agents)}`;
}

function renderAgents({ count, groups = [], unhealthy = [] }) {
	const versions = [...new Set(groups.map(b => b[0]))].sort().reverse(), regions = [...new Set(groups.map(b => b[1]))].sort();
	const top = Math.max(1, ...groups.map(b => b[2])), size = (v, r) => groups.find(b => b[0] === v && b[1] === r)?.[2] ?? 0;
	if (count == null) return html`<p class="section dim">The agent list is unavailable without a leader.</p>`;
	return html`<div class="columns section"><div><h2>${pluralize(count, 'agent')}</h2>${count > 0 && html`<table class="table">
<tr><th>version${regions.map(r => html`<th>${r}`)}</tr>${versions.map(v => html`<tr><td>${v}${regions.map(r => html`<td>
<svg class="count-bar" viewBox="0 0 100 10" preserveAspectRatio="none"><rect class="fill-observed" width="${px(size(v, r) / top * 100)}" height="10"/></svg>${size(v, r)}`)}`)}</table>`}</div>
<div><h2>Unhealthy agents</h2>${unhealthy.length ? html`<table class="table">${unhealthy.map(a => html`<tr><td><b>${a.agent}</b><td>${a.reason}`)}</table>` :
		html`<p class="dim">All agents are healthy.</p>`}</div></div>`;
}
