// Fits code, tables and diagrams to the window. site.css has the styles.

const PHONE = matchMedia("(max-width: 45em)");
// A word up to this length fits on any line. A longer one, such as a URI, may wrap after its punctuation.
const SHORT_WORD = 24;
const PUNCTUATION = "[/.,:=?&#({|>]";
// On a phone, a table is stacked if its text is this many times wider than the page.
const CRAMPED = 1.8;
// How far a diagram shrinks. Its text starts at 16 pixels.
const COMFORTABLE_SCALE = 0.7;
const SMALLEST_SCALE = 0.58;

/** Lets code wrap between its identifiers, but not at a hyphen inside one. */
function wrapBetweenIdentifiers(element) {
  const walker = document.createTreeWalker(element, NodeFilter.SHOW_TEXT);
  const nodes = [];
  while (walker.nextNode()) nodes.push(walker.currentNode);
  const isBlock = element.matches("pre > code");
  for (const node of nodes.filter(({ data }) => data.match(`-|${PUNCTUATION}`))) {
    const words = node.data.split(/(\s+)/);
    // In a block, highlighting splits a word into several nodes, so its length is unknown.
    const mayWrap = (word) => word.length > SHORT_WORD || (isBlock && /,|^\W*[(.>]\W*$/.test(word));
    const pieces = words.flatMap((word) => (mayWrap(word) ? breakable(word) : [unbreakable(word)]));
    node.replaceWith(...pieces);
  }
}

function breakable(word) {
  const pieces = word.split(new RegExp(`(?<=${PUNCTUATION})(?![/:\\d])`));
  return pieces.flatMap((piece) => [unbreakable(piece), ...(piece.match(`${PUNCTUATION}$`) ? [document.createElement("wbr")] : [])]);
}

function unbreakable(text) {
  return text.includes("-") ? Object.assign(document.createElement("span"), { className: "unbreakable", textContent: text }) : text;
}

/** Shows a table's rows as labelled cards if its columns don't fit. */
function fitTable(table) {
  const available = table.closest(".md-typeset__scrollwrap").clientWidth;
  const widthAs = (layout) => {
    table.dataset.layout = layout;
    return Math.max(table.offsetWidth, table.scrollWidth);
  };
  const isCramped = PHONE.matches && widthAs("unwrapped") > CRAMPED * available;
  if (isCramped || widthAs("columns") > available) table.dataset.layout = "cards";
}

function labelCells(table) {
  const labels = Array.from(table.querySelectorAll("th"), (cell) => cell.textContent);
  for (const cell of table.querySelectorAll("td")) cell.dataset.label = labels[cell.cellIndex];
}

/** Rewrites a diagram to be tall and narrow. Mermaid's own wrapping would hyphenate identifiers. */
function narrowDiagram(source) {
  const sequence = { width: 80, actorMargin: 12, diagramMarginX: 4, wrapPadding: 4, mirrorActors: false };
  const flowchart = { wrappingWidth: 130, nodeSpacing: 16, rankSpacing: 32, padding: 8 };
  const wrap = (line) => line.trim().replace(/(.{1,18}|\S+)(?: +|$)/g, "$1<br/>").replace(/<br\/>$/, "");
  const labels = /^(.*(?:->|--?[x)]|Note ).*?: | *(?:alt|else|opt|loop) )(.+)$/gm;
  const vertical = source.replace(/\b(flowchart|direction) LR\b/g, "$1 TB");
  const wrapLabel = (_, start, text) => start + text.split(/<br\/?>/).map(wrap).join("<br/>");
  // A flowchart wraps its labels by itself.
  if (/^flowchart/m.test(source)) return `%%{init: ${JSON.stringify({ flowchart })}}%%\n${vertical}`;
  return `%%{init: ${JSON.stringify({ sequence })}}%%\n${vertical.replace(labels, wrapLabel)}`;
}

/** Draws a diagram, in its narrow form if it would shrink much. If that is still too wide, it scrolls in its frame. */
async function fitDiagram(render, id, source) {
  const widthOf = ({ svg }) => Number(svg.match(/viewBox="\S+ \S+ (\S+)/)[1]);
  let drawn = await render(id, source);
  if (widthOf(drawn) * COMFORTABLE_SCALE > document.querySelector("article").clientWidth) drawn = await render(id, narrowDiagram(source));
  return { ...drawn, svg: `${drawn.svg}<style>svg { min-width: ${widthOf(drawn) * SMALLEST_SCALE}px }</style>` };
}

for (const line of document.querySelectorAll(".highlight code > span")) {
  line.style.setProperty("--indent", `${line.textContent.search(/[^ ]|$/)}ch`);
}
document.querySelectorAll(".md-typeset :not(.mermaid) > code, .doc-heading .doc-object-name").forEach(wrapBetweenIdentifiers);
if (window.mermaid) mermaid.render = fitDiagram.bind(null, mermaid.render);

// The theme emits this after it has wrapped the tables. A table in a hidden tab gets its width when the tab is chosen.
document$.subscribe(() => {
  for (const table of document.querySelectorAll(".md-typeset__table > table")) {
    labelCells(table);
    fitTable(table);
    new ResizeObserver(() => requestAnimationFrame(() => fitTable(table))).observe(table.closest(".md-typeset__scrollwrap"));
  }
});
