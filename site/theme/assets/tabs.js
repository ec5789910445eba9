// Opens the right language tab where the theme doesn't. Neither case changes the reader's stored choice.

// A search result's link has the query in `h`.
const query = new URLSearchParams(location.search).get("h")?.toLowerCase().split(/\s+/) ?? [];
const prefersKotlin = __md_get("__tabs")?.[0] === "Kotlin";

for (const set of document.querySelectorAll(".tabbed-set")) {
  const blocks = set.querySelectorAll(".tabbed-block");
  const tabs = Array.from(set.querySelectorAll(":scope > input"), (input, index) => {
    const label = input.labels[0].textContent;
    const text = `${label} ${blocks[index].textContent}`.toLowerCase();
    return { input, label, matches: query.filter((word) => text.includes(word)).length };
  });
  const named = (name) => tabs.find(({ label }) => label === name);
  const chosen = (prefersKotlin && (named("Kotlin") ?? named("Java"))) || tabs.find(({ input }) => input.checked);
  tabs.reduce((best, tab) => (tab.matches > best.matches ? tab : best), chosen).input.checked = true;
}
