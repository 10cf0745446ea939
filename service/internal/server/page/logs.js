// The list of logs, with a row for each partition.

const samples = 30; // of a sparkline, one for each poll

let known = new Map();      // all partitions of the last poll, by "log/number"
let partitions = new Map(); // those that have a row

function takeLogs({logs, seconds}) {
  known = new Map();
  for (const {log, config, partitions: infos} of logs) {
    for (const info of infos) {
      const id = `${log}/${info.partition}`;
      known.set(id, {id, log, config, info, siblings: infos.length});
    }
  }
  for (const [id, p] of partitions) if (known.has(id)) p.update(known.get(id));
  say($("span"), `Last ${samples * seconds} s`);
  say($("create"), curl("events", "-X PUT") + "\n" + curl("events/records", "-d hello"));
}

// showLogs shows the partition with that id, from that offset. Without such a partition it keeps its last choice.
function showLogs(id, offset) {
  const all = [...known.values()], before = partitions;
  const chosen = known.get(id) ?? known.get(tail?.partition.id) ?? all.find(p => p.info.high_watermark) ?? all[0];
  const found = filtered(all, p => p.id, "partition");
  // In a long list, the failed partitions come first.
  const rows = found.length <= maxListed ? found : [...found.filter(p => p.info.error), ...found.filter(p => !p.info.error)].slice(0, maxListed);
  partitions = new Map((!chosen || rows.includes(chosen) ? rows : [chosen, ...rows]).map(p => [p.id, before.get(p.id) ?? new Partition(p)]));
  // Rows that stay are not moved, since a row that moves loses the focus.
  for (const [id, p] of before) if (!partitions.has(id)) p.row.remove();
  let next = $("partitions").firstChild;
  for (const p of partitions.values()) {
    p.link.ariaCurrent = p.id === chosen.id;
    p.row.hidden = p.id === chosen.id && !found.includes(chosen);
    if (p.row === next) next = next.nextSibling;
    else $("partitions").insertBefore(p.row, next);
  }
  $("logs").hidden = !found.length;
  $("none").hidden = all.length > 0;
  if (chosen?.id !== tail?.partition.id) reveal(partitions.get(chosen?.id)?.row);
  choose(partitions.get(chosen?.id), chosen?.id === id ? offset : undefined);
  if (chosen) {
    showReaders(chosen);
    showSettings(chosen.config);
  }
}

class Partition {
  rates = [];

  constructor(state) {
    const {id, log, info} = state;
    Object.assign(this, {id, log, n: info.partition, suffix: element("span", "faint"), error: element("div", "error")});
    this.link = link("#" + id, log, this.suffix);
    this.cells = [0, 1, 2, 3].map(() => cell(""));
    const svg = document.createElementNS($("logo").namespaceURI, "svg");
    svg.ariaHidden = true;
    this.line = svg.appendChild(document.createElementNS(svg.namespaceURI, "polyline"));
    this.row = element("tr", "", cell("", this.link, this.error), ...this.cells, cell("", svg));
    this.update(state);
  }

  update({info, config, siblings}) {
    const now = performance.now(), end = info.high_watermark;
    if (this.time) this.rates = [...this.rates, Math.max(Number(minus(end, this.end)), 0) * 1000 / (now - this.time)].slice(-samples);
    Object.assign(this, {time: now, earlierEnd: this.end, end, info, config});

    const rate = this.rates.at(-1), top = Math.max(...this.rates, 0), first = samples - this.rates.length;
    const texts = [number(info.start_offset), number(end), size(info.bytes), rate === undefined ? "–" : number(Math.round(rate))];
    this.cells.forEach((cell, i) => say(cell, info.error && !info.segments ? "–" : texts[i]));
    say(this.suffix, siblings > 1 ? ` / ${this.n}` : "");
    say(this.error, info.error);
    this.line.setAttribute("points", this.rates.map((r, i) => `${(first + i) * 120 / (samples - 1)},${20 - 18 * r / (top || 1)}`).join(" "));
    this.line.classList.toggle("idle", !top);
  }
}
