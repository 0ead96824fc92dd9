// Navigation and client-side search for the HTML manual. The URL fragment, #TOPIC or
// #TOPIC/HEADING, selects the visible topic. Without JavaScript all topics are visible.
"use strict";

const RESULTS_MAX = 30;
const STOP_WORDS = /^(an|and|are|can|do|does|for|how|if|in|is|it|my|of|on|or|the|to|what|when|which|why|with)$/;
const topics = [...document.querySelectorAll("section")];
const queryBox = document.getElementById("query");
const results = document.getElementById("results");

// The search index has one entry per heading.
const sections = [];
for (const topic of topics) {
  const title = topic.firstElementChild.textContent;
  for (const element of topic.children) {
    if (/^H\d$/.test(element.tagName))
      sections.push({ id: element.firstElementChild.id, title, heading: element.textContent, text: "" });
    else
      sections.at(-1).text += element.textContent.replace(/\s+/g, " ") + " ";
  }
}

function showTopic() {
  // A topic can be a section of a page, whose name the anchors of its headings then have.
  const [name, heading] = decodeURIComponent(location.hash.slice(1)).split("/");
  const start = document.getElementById(name);
  const target = document.getElementById(`${start?.closest("section")?.id}/${heading}`) ?? start;
  const current = target?.closest("section") ?? topics[0];
  results.hidden = true;
  for (const topic of topics) topic.hidden = topic !== current;
  for (const link of document.querySelectorAll("nav a")) {
    if (link.hash === "#" + current.id) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  document.title = current.firstElementChild.textContent + " - Regent manual";
  if (target && target !== current) target.scrollIntoView();
  else scrollTo(0, 0);
}

// Returns 0 unless every term occurs. Headings weigh more than titles, titles more than text.
function score(section, terms) {
  let total = 0;
  for (const term of terms) {
    const count = text => Math.min(text.match(term)?.length ?? 0, 4);
    const points = 12 * count(section.heading) + 5 * count(section.title) + count(section.text);
    if (points === 0) return 0;
    total += points;
  }
  return section.id.startsWith("commands/") ? total / 2 : total;
}

function element(tag, properties) {
  return Object.assign(document.createElement(tag), properties);
}

function search() {
  const terms = (queryBox.value.toLowerCase().match(/[a-z0-9]{2,}/g) ?? [])
    .filter(word => !STOP_WORDS.test(word))
    .map(word => word.replace(/^(.{4,}?)(ions?|ing|ies|ed|es|e|s|y)$/, "$1"))
    .map(stem => new RegExp("(?<![a-z0-9])" + stem, "gi"));
  if (terms.length === 0) return showTopic();
  const matches = sections.map(section => ({ ...section, score: score(section, terms) }))
    .filter(match => match.score > 0).sort((a, b) => b.score - a.score).slice(0, RESULTS_MAX);
  results.replaceChildren(element("h1", { textContent: matches.length ? "Search results" : "No results" }));
  for (const { id, title, heading, text } of matches) {
    const from = text.lastIndexOf(" ", Math.max(text.search(terms[0]) - 60, 0)) + 1;
    results.append(
      element("a", { href: "#" + id, textContent: title === heading ? title : `${title}: ${heading}` }),
      element("p", { textContent: (from ? "... " : "") + text.slice(from, from + 220) + " ..." }));
  }
  for (const topic of topics) topic.hidden = true;
  results.hidden = false;
  scrollTo(0, 0);
}

queryBox.addEventListener("input", search);
addEventListener("hashchange", showTopic);
// A link to the current fragment fires no hashchange, but must still close the results.
addEventListener("click", event => {
  if (event.target.closest("a")?.hash === location.hash) showTopic();
});
addEventListener("keydown", event => {
  if (event.key !== "/" || event.target === queryBox) return;
  event.preventDefault();
  queryBox.focus();
});
showTopic();
