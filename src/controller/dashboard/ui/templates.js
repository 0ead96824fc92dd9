/* Escaping HTML templates, and formatting of times and numbers.
 *
 * The dashboard's scripts are concatenated in the order that embed.sh lists, and share one scope. All text goes through
 * html``, which prevents cross-site scripting from names, notes and reasons. There are no inline styles or handlers,
 * so that a strict Content-Security-Policy applies. */
'use strict';
const $ = (selector, root = document) => root.querySelector(selector), main = $('#main');

/* Makes control characters visible, because bidirectional ones would reorder the surrounding text. */
const escapeControls = v => String(v).replace(/(?![\t\n\r])[\p{Cc}\p{Bidi_Control}]/gu,
	c => '\\u' + c.charCodeAt().toString(16).padStart(4, '0'));

class Html { constructor(s) { this.s = s; } }
const escapeHtml = v => v instanceof Html ? v.s : v == null || v === false ? '' :
	escapeControls(v).replace(/[&<>"']/g, c => `&#${c.charCodeAt()};`);
const html = (parts, ...values) => new Html(parts.reduce((all, part, i) =>
	all + [values[i - 1]].flat(9).map(escapeHtml).join('') + part));

const formatClock = (t, seconds) => new Date(t * 1e3).toISOString().slice(11, seconds ? 19 : 16);
const formatDate = t => new Date(t * 1e3).toISOString().slice(0, 10);
const formatTime = t => formatDate(t) === formatDate(serverTime()) ? formatClock(t) : `${formatDate(t)} ${formatClock(t)}`;
const formatDuration = s => s < 90 ? `${Math.max(0, s | 0)} s` : s < 5400 ? `${Math.round(s / 60)} min` :
	s < 172800 ? `${Math.round(s / 3600)} h` : `${Math.round(s / 86400)} days`;
const pluralize = (n, one, more = one + 's') => `${n.toLocaleString('en')} ${n === 1 ? one : more}`;
const humanize = t => t.replaceAll('_', ' ');

/* Formats a metric in the unit that its name implies: p99_latency_ms, error_rate, request_rate. */
function formatMetric(name, v) {
	if (v == null) return '–';
	if (typeof v !== 'number') return typeof v === 'string' ? v : JSON.stringify(v);
	if (/_ms$/.test(name)) return v < 1000 ? `${Math.round(v)} ms` : `${+(v / 1000).toPrecision(3)} s`;
	if (/_rate$/.test(name) && name !== 'request_rate') return `${+(v * 100).toFixed(v < .1 ? 1 : 0)}%`;
	return String(+v.toPrecision(3));
}

const icon = (name, cls = '') =>
	html`<svg class="icon ${cls}" aria-hidden="true"><use href="#${name.replace(' ', '')}"/></svg>`;
const commandButton = c => html`<button class="command" data-copy="${c}" title="Copy"><code>${c}</code>${icon('copy')}</button>`;

function parseKey(key) {
	const p = key.split('/'), circuit = p[2] === 'circuit';
	return { region: p[0], group: p[0] + '/' + p[1], name: p.slice(3).join('/'), circuit,
		kind: circuit ? 'circuit' : 'target' };
}
