// What a user can do with a page. Things are found by the words on the screen.
// Each function throws until it can do its job; the test then tries again.
(() => {
  if (document.left || document.readyState !== "complete") throw "the page is loading";
  const words = (e) => e.innerText.replace(/\s+/g, " ").trim();
  const all = (selector, root = document) => [...root.querySelectorAll(selector)];
  const named = (e, name) => [words(e), e.ariaLabel, ...[...(e.labels ?? [])].map(words)].includes(name);

  // "Node 2 > Password" is a field in a group. The content wins over the navigation.
  function find(selector, path) {
    const [name, group] = path.split(" > ").reverse();
    const roots = group ? all("legend").filter((l) => named(l, group)).map((l) => l.parentNode) : [...all("main"), document];
    const e = roots.flatMap((root) => all(selector, root)).find((e) => named(e, name) && e.checkVisibility());
    if (!e) throw `there is no "${path}"`;
    e.scrollIntoView({ block: "center", inline: "center", behavior: "instant" });
    const box = e.getClientRects()[0];
    if (!e.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2))) throw `"${path}" is covered`;
    return e;
  }

  return {
    click(name) {
      find("a[href], button", name).click();
      document.left = true;
    },
    tick(name) {
      const e = find("input", name);
      if (!e.checked) e.click();
    },
    fill(name, text) {
      const e = find("input, select, textarea", name);
      e.value = e.options ? [...e.options].find((o) => o.text.startsWith(text)).value : text;
      e.dispatchEvent(new Event("input", { bubbles: true }));
    },
    focused(name) {
      if (!named(document.activeElement, name)) throw `"${name}" does not have the focus`;
    },
    see(pattern) {
      if (!new RegExp(pattern).test(words(document.body))) throw "it is not on the page";
    },
    // A live update must leave the focus, and the place on the screen, where remember has put them.
    remember(name) {
      const e = find("a[href], button", name);
      e.focus();
      document.remembered = e.getBoundingClientRect().y;
    },
    unmoved(name) {
      this.focused(name);
      const moved = document.activeElement.getBoundingClientRect().y - document.remembered;
      if (Math.abs(moved) > 2) throw `"${name}" has moved by ${moved} pixels`;
    },
    top: () => void scrollTo(0, 0),
    unfold: () => all("summary")[0].click(),
    unfoldAll: () => all("details").forEach((e) => (e.open = true)),
    // Returns the bytes of the updates since the last call.
    received() {
      const updates = performance.getEntriesByType("resource").filter((e) => e.initiatorType === "fetch");
      performance.clearResourceTimings();
      return `${updates.reduce((sum, e) => sum + e.transferSize, 0)}`;
    },
    idle() {
      if (all(".task").length) throw "a task is running or has failed";
    },
    identity: () => `${location.pathname} ${words(all("h1")[0])} ${all("legend, h2").slice(0, 1).map(words)}`,
    overflow: () => (document.documentElement.scrollWidth > innerWidth ? "the page scrolls sideways" : ""),
    // Only the timeline and the matrix may scroll by themselves. In any other table that would hide buttons.
    clipped() {
      const cut = all(".card, .scroll:not(.sheet, .newest), .tabs").find((e) => e.scrollWidth > e.clientWidth + 1);
      return cut ? `this is cut off: ${words(cut).slice(0, 80)}` : "";
    },
    // Returns the rectangle beside the side bar that ends below an element.
    area(last) {
      const { x, width } = all(".work")[0].getBoundingClientRect();
      return JSON.stringify({ x, y: 0, width, height: Math.round(all(last)[0].getBoundingClientRect().bottom + scrollY + 16) });
    },
    async violations(...only) {
      dispatchEvent(new PointerEvent("pointerdown")); // luci holds updates while a button is down
      const { violations, passes } = await axe.run({ runOnly: only, resultTypes: ["violations"], preload: false });
      dispatchEvent(new PointerEvent("pointerup"));
      if (!passes.length) throw "axe-core has checked nothing";
      return violations.map((v) => `${v.id}: ${v.nodes[0].html}: ${v.nodes[0].failureSummary}`).join("\n");
    },
    painted: () => `${performance.getEntriesByName("first-contentful-paint")[0].startTime}`,
    // Returns when a frame with the text has been drawn.
    drawn: (pattern) =>
      new Promise(function look(done) {
        requestAnimationFrame(() => (new RegExp(pattern).test(words(document.body)) ? setTimeout(() => done("")) : look(done)));
      }),
  };
})()
