/** Runs in the browser. Returns what is split, cut off or illegible on the page, including its hidden tabs. */
export async function layoutProblems() {
  const SMALLEST_TEXT = 9;
  const problems = new Set();
  const excerpt = (element) => element.textContent.trim().replace(/\s+/g, " ").slice(0, 60);

  function findSplitIdentifiers(element) {
    if (getComputedStyle(element).display === "inline" && element.getClientRects().length < 2) return;
    const walker = document.createTreeWalker(element, NodeFilter.SHOW_TEXT);
    const range = document.createRange();
    // A text can be split into several nodes in the middle of an identifier.
    const characters = [];
    while (walker.nextNode()) {
      for (let offset = 0; offset < walker.currentNode.length; offset++) characters.push([walker.currentNode, offset]);
    }
    for (const { 0: identifier, index } of element.textContent.matchAll(/-{0,2}\w[\w-]*\w/g)) {
      const [last, offset] = characters[index + identifier.length - 1];
      range.setStart(...characters[index]);
      range.setEnd(last, offset + 1);
      const boxes = [...range.getClientRects()].filter(({ width }) => width > 0);
      if (boxes.some(({ top }) => top > boxes[0].top + boxes[0].height / 2)) problems.add(`split: ${identifier}`);
    }
  }

  function check(root) {
    const { scrollWidth, clientWidth } = document.documentElement;
    if (scrollWidth > clientWidth) problems.add("the page scrolls sideways");
    const { right } = document.querySelector(".md-content").getBoundingClientRect();
    for (const element of root.querySelectorAll("code, table, .md-typeset__scrollwrap, .doc-heading")) {
      const isCut = element.scrollWidth > element.clientWidth + 1 || element.getBoundingClientRect().right > right + 1;
      if (isCut) problems.add(`cut off: ${element.localName} ${excerpt(element)}`);
    }
    root.querySelectorAll("code, .doc-heading").forEach(findSplitIdentifiers);
    for (const diagram of root.querySelectorAll("div.mermaid")) {
      const svg = diagram.shadowRoot.querySelector("svg");
      const size = (16 * svg.getBoundingClientRect().width) / svg.viewBox.baseVal.width;
      if (size < SMALLEST_TEXT) problems.add(`a diagram's text shrinks to ${size.toFixed(1)} px: ${svg.ariaRoleDescription}`);
    }
  }

  // A table is fitted in the frame after the one in which its width changed.
  const settled = () => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(() => setTimeout(resolve))));
  await settled();
  check(document.querySelector("article"));
  for (const label of document.querySelectorAll(".md-sidebar--secondary .md-ellipsis")) {
    if (/^\w+$/.test(label.textContent.trim())) findSplitIdentifiers(label);
    if (label.scrollWidth > label.clientWidth + 1) problems.add(`cut off in the table of contents: ${excerpt(label)}`);
  }
  for (let tab = 1; document.querySelector(`.tabbed-set > input:nth-of-type(${tab})`); tab++) {
    for (const input of document.querySelectorAll(`.tabbed-set > input:nth-of-type(${tab})`)) input.checked = true;
    await settled();
    document.querySelectorAll(".tabbed-set").forEach(check);
  }
  return [...problems];
}
