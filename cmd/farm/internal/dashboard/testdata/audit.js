// This function selects a theme and returns the visible faults of the page.
(theme) => {
  const root = document.documentElement, faults = new Set();
  root.dataset.theme = theme;
  if (root.scrollWidth > root.clientWidth) faults.add(`the page is ${root.scrollWidth} pixels wide`);
  for (const {name} of performance.getEntriesByType('resource')) {
    if (!name.startsWith(location.origin)) faults.add('external resource ' + name);
  }
  for (const image of document.images) {
    if (!image.naturalWidth) faults.add('broken image ' + image.src);
  }
  for (const figure of document.querySelectorAll('.figures b')) {
    if (figure.scrollWidth > figure.clientWidth) faults.add(`the figure ${figure.innerText} leaves its box`);
  }
  const ids = [...document.querySelectorAll('[id]')].map((e) => e.getAttribute('id'));
  if (new Set(ids).size < ids.length) faults.add('repeated IDs in ' + ids);

  const channels = (colour) => colour.match(/[\d.]+/g).map((n) => colour.startsWith('rgb') ? n / 255 : Number(n));
  const luminance = (colour) => {
    const [r, g, b] = channels(colour).map((c) => c <= 0.04045 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4);
    return 0.2126 * r + 0.7152 * g + 0.0722 * b + 0.05;
  };
  const background = (e) => {
    const colour = getComputedStyle(e).backgroundColor;
    return channels(colour).length === 3 ? colour : background(e.parentElement);
  };
  const findBrokenNumbers = (e) => {
    for (const text of [...e.childNodes].filter((n) => n instanceof Text)) {
      for (const {0: number, index} of text.data.matchAll(/(?<!\S)\d[\d,.]*\d(?![\w-])/g)) {
        const range = new Range();
        range.setStart(text, index);
        range.setEnd(text, index + number.length);
        if (new Set([...range.getClientRects()].map((r) => r.top)).size > 1) faults.add(`the number ${number} has a line break`);
      }
    }
  };
  for (const e of document.body.querySelectorAll('*')) {
    if (![...e.childNodes].some((n) => n instanceof Text && n.data.trim()) || !e.checkVisibility()) continue;
    if (!e.closest('code, pre, a, h1, th, .id')) findBrokenNumbers(e);
    const ratio = luminance(getComputedStyle(e).color) / luminance(background(e));
    if (Math.max(ratio, 1 / ratio) < 4.5) faults.add(`low contrast in ${e.tagName}.${e.className}`);
  }
  return [...faults].map((fault) => `${theme}: ${fault}`);
}
