/* Operator actions (overrides and rollback), and their confirmation dialog. */

const canOperate = (region, namespace = '') => user.can_write && [region, '*', `${region}/${namespace}`, `*/${namespace}`]
	.some(scope => ['operator', 'author', 'admin'].includes(user.roles[scope]));

/* The form fields of each action, in addition to the note. */
const actions = {
	hold: { text: 'Set …', title: 'Set $', fields: ['replicas', 'for_s'] },
	pause: { text: 'Pause …', title: 'Pause scaling of $', fields: ['for_s'] },
	resume: { text: 'Resume …', title: 'Remove the override of $', fields: [] },
	force: { text: 'Force …', title: 'Force $', fields: ['state', 'for_s'] },
	release: { text: 'Release …', title: 'Remove the override of $', fields: [] },
	rollback: { text: 'Roll back …', title: 'Roll back the bundle of $', fields: [] },
};
const actionButton = (action, subject, size) =>
	html`<button data-act="${action}" data-on="${subject}" data-size="${size}">${actions[action].text}</button>`;

/* Renders the CLI command, and buttons if the user has the required role. */
function renderActions({ circuit, region }, key, size, overridden) {
	const [names, command] = circuit && overridden ? [['release'], `circuit release ${key}`] :
		circuit ? [['force'], `circuit force ${key} open --for 1h`] :
		overridden ? [['resume'], `target resume ${key}`] : [['hold', 'pause'], `target set ${key} ${size + 1} --for 1h`];
	return html`${commandButton('regent ' + command)}${canOperate(region, key.split('/')[1]) && names.map(n => actionButton(n, key, size))}`;
}

const DURATIONS = { 900: '15 min', 3600: '1 h', 7200: '2 h', 28800: '8 h', 86400: '24 h' };
const fields = {
	replicas: size => html`<label>Replicas<input name="replicas" type="number" min="0" value="${size}" required></label>`,
	state: () => html`<label>State<select name="state"><option>open<option>closed</select></label>`,
	for_s: () => html`<label>Duration<select name="for_s">${Object.entries(DURATIONS).map(([s, text]) =>
		html`<option value="${s}" ${s === '3600' && 'selected'}>${text}`)}</select></label>`,
};

function openActionDialog({ act: action, on: subject, size }) {
	const box = $('#action-dialog'), { title, fields: names } = actions[action];
	box.replaceChildren();
	render(box, html`<form><h2 id="action-title">${title.replace('$', () => subject.split('/').at(-1))}</h2>${names.map(f => fields[f](size))}
<label>Reason (recorded in the audit log)<input name="note" required maxlength="200" autocomplete="off"></label>
<p class="critical" role="alert"></p><div class="commands"><button type="button" data-close="1">Cancel</button>
<button class="primary">Confirm</button></div></form>`);
	$('form', box).onsubmit = e => { e.preventDefault(); submitAction(box, action, subject); };
	box.showModal();
	$('input', box).focus();
}

async function submitAction(box, action, subject) {
	const body = { [action === 'rollback' ? 'region' : 'key']: subject }, go = $('.primary', box);
	for (const [name, value] of new FormData($('form', box)))
		body[name] = /^(replicas|for_s)$/.test(name) ? +value : value;
	go.disabled = true;
	try {
		await request('actions/' + action, { method: 'POST', headers: { 'Regent-Act': 1 }, body: JSON.stringify(body) });
		box.close();
		toast('Done');
		route();
	} catch (e) {
		$('[role=alert]', box).textContent = escapeControls(e.message);
		go.disabled = false;
	}
}
