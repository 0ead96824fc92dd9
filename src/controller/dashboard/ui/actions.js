/* Operator actions (overrides, rollback and rollout decisions), and their confirmation dialog. */

const ROLES = ['viewer', 'operator', 'author', 'admin'];
function hasRole(scope, role) {
	const [region, namespace = ''] = scope.split('/');
	return [region, '*', `${region}/${namespace}`, `*/${namespace}`].some(granted => ROLES.indexOf(user.roles?.[granted]) >= ROLES.indexOf(role));
}
const canOperate = (scope, role = 'operator') => user.can_write && hasRole(scope, role);

/* The form fields of each action, in addition to the note. */
const actions = {
	override_target: { path: 'target/override', text: 'Override …', title: 'Override the size of $', fields: ['replicas', 'for'] },
	pause: { path: 'target/override', text: 'Pause …', title: 'Pause scaling of $', fields: ['for'] },
	release_target: { path: 'target/release', text: 'Release …', title: 'Remove the override of $', fields: [] },
	override_circuit: { path: 'circuit/override', text: 'Override …', title: 'Override the state of $', fields: ['state', 'for'] },
	release_circuit: { path: 'circuit/release', text: 'Release …', title: 'Remove the override of $', fields: [] },
	rollback: { path: 'bundle/rollback', text: 'Roll back …', title: 'Roll back the bundle of $', fields: [], on: 'scope' },
	approve: { path: 'rollout/approve', text: 'Approve …', title: 'Approve the rollout in $', fields: ['version'], on: 'scope', role: 'author',
		help: 'Large differences and missing evidence no longer stop it. Worse outcomes still do.' },
	promote: { path: 'rollout/promote', text: 'Promote …', title: 'Promote the rollout in $', fields: ['version'], on: 'scope', role: 'author',
		help: 'The version skips the remaining steps and becomes active in the whole scope.' },
	abort: { path: 'rollout/abort', text: 'Abort …', title: 'Abort the rollout in $', fields: ['version'], on: 'scope' },
};
const actionButton = (action, subject, value) =>
	html`<button data-act="${action}" data-on="${subject}" data-value="${value}">${actions[action].text}</button>`;

/* Renders the CLI command, and buttons if the user has the required role. */
function renderActions({ circuit }, key, size, overridden) {
	const [names, command] = circuit && overridden ? [['release_circuit'], `circuit release ${key}`] :
		circuit ? [['override_circuit'], `circuit override ${key} open --for 1h`] :
		overridden ? [['release_target'], `target release ${key}`] : [['override_target', 'pause'], `target override ${key} --replicas ${size + 1} --for 1h`];
	return html`${commandButton('regent ' + command)}${canOperate(key) && names.map(n => actionButton(n, key, size))}`;
}

const DURATIONS = { '15m': '15 min', '1h': '1 h', '2h': '2 h', '8h': '8 h', '24h': '24 h' };
const fields = {
	replicas: size => html`<label>Replicas<input name="replicas" type="number" min="0" value="${size}" required></label>`,
	version: version => html`<label>Version<input name="version" value="${version}" readonly></label>`,
	state: () => html`<label>State<select name="state"><option>open<option>closed</select></label>`,
	for: () => html`<label>Duration<select name="for">${Object.entries(DURATIONS).map(([value, text]) =>
		html`<option value="${value}" ${value === '1h' && 'selected'}>${text}`)}</select></label>`,
};

function openActionDialog({ act: action, on: subject, value }) {
	const box = $('#action-dialog'), { title, help, on, fields: names } = actions[action];
	box.replaceChildren();
	render(box, html`<form><h2 id="action-title">${title.replace('$', () => on === 'scope' ? subject : subject.split('/').at(-1))}</h2>
${help && html`<p class="dim">${help}</p>`}${names.map(f => fields[f](value))}
<label>Reason (recorded in the audit log)<input name="note" required maxlength="200" autocomplete="off"></label>
<p class="critical" role="alert"></p><div class="commands"><button type="button" data-close="1">Cancel</button>
<button class="primary">Confirm</button></div></form>`);
	$('form', box).onsubmit = e => { e.preventDefault(); submitAction(box, action, subject); };
	box.showModal();
	$('input:not([readonly])', box).focus();
}

async function submitAction(box, action, subject) {
	const [region, namespace] = subject.split('/');
	const body = actions[action].on === 'scope' ? { region, namespace } : { key: subject }, go = $('.primary', box);
	for (const [name, value] of new FormData($('form', box)))
		body[name] = /^(replicas|version)$/.test(name) ? +value : value;
	go.disabled = true;
	try {
		await request('actions/' + actions[action].path, { method: 'POST', headers: { 'Regent-Action': 1 }, body: JSON.stringify(body) });
		box.close();
		toast('Done');
		route();
	} catch (e) {
		$('[role=alert]', box).textContent = escapeControls(e.message);
		go.disabled = false;
	}
}
