// Turns data into text and elements.

const maxText = 1000;  // characters of a key or value
const maxListed = 200; // rows of a table; the filter finds the others

const $ = id => document.getElementById(id);

// element makes all elements that show data. append takes a string as text, never as HTML.
function element(tag, className, ...children) {
  const e = Object.assign(document.createElement(tag), {className});
  e.append(...children);
  return e;
}

// say leaves an equal text alone. That keeps a selection, and a screen reader does not repeat it.
function say(e, text) {
  if (e.textContent !== text) e.textContent = text;
}

// patch gives parent these children. It keeps the equal nodes, and with them the focus and the selection.
function patch(parent, children) {
  children.forEach((fresh, i) => {
    const old = parent.childNodes[i];
    if (!old) parent.append(fresh);
    else if (old.cloneNode().isEqualNode(fresh.cloneNode())) patch(old, [...fresh.childNodes]);
    else old.replaceWith(fresh);
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

const reveal = row => row?.scrollIntoView({block: "nearest"});
const cell = (className, ...children) => element("td", className, ...children);
const mark = text => element("span", "mark", text);
const link = (href, ...children) => Object.assign(element("a", "", ...children), {href});

// visible escapes the characters that are invisible or reorder a line.
const visible = text => text.replace(/[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu,
  c => ({"\n": "\\n", "\r": "\\r", "\t": "\\t"})[c] ?? "\\u" + c.charCodeAt(0).toString(16).padStart(4, "0"));

// name shows a text that a client has chosen.
const name = (text, limit = 255) => element("bdi", "name", visible(text.slice(0, limit)) + (text.length > limit ? "…" : ""));

// An integer from the server may be a string: see parse. Compute with BigInt.
const grouped = new Intl.NumberFormat("en");
const number = n => grouped.format(BigInt(n));
const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? "" : "s"}`;
const minus = (a, b) => BigInt(a) - BigInt(b);

function size(bytes) {
  const power = Math.min(Math.floor(Math.log2(bytes || 1) / 10), 6);
  return power ? `${(bytes / 1024 ** power).toFixed(1)} ${"KMGTPE"[power - 1]}iB` : `${bytes} B`;
}

function duration(ms) {
  const parts = [];
  let rest = BigInt(ms);
  for (const [unit, length] of [["d", 86400000n], ["h", 3600000n], ["min", 60000n], ["s", 1000n], ["ms", 1n]]) {
    if (rest >= length) parts.push(`${number(rest / length)} ${unit}`);
    rest %= length;
  }
  return parts.join(" ") || "0 ms";
}

// date writes a time in the browser's zone, with its offset, so that a command accepts it on any machine.
// Outside the years 1 to 9999 it writes the milliseconds.
function date(ms) {
  const t = new Date(Number(ms)), year = t.getFullYear(), pad = (n, width = 2) => String(n).padStart(width, "0");
  if (!(year >= 1 && year <= 9999)) return `${ms} ms`;
  const east = Math.round(-t.getTimezoneOffset()), minutes = Math.abs(east);
  const zone = east ? `${east < 0 ? "-" : "+"}${pad(Math.floor(minutes / 60))}:${pad(minutes % 60)}` : "Z";
  return `${pad(year, 4)}-${pad(t.getMonth() + 1)}-${pad(t.getDate())} ` +
    `${pad(t.getHours())}:${pad(t.getMinutes())}:${pad(t.getSeconds())}.${pad(t.getMilliseconds(), 3)}${zone}`;
}

const minute = ms => date(ms).replace(/:\d\d\.\d+/, "");

// parseTime returns the milliseconds of a date, of a time today, of both, or of an age such as 15m. Otherwise it returns NaN.
function parseTime(text) {
  const age = /^(\d{1,6}) ?(s|m|min|h|d)$/.exec(text);
  if (age) return Date.now() - age[1] * {s: 1e3, m: 6e4, h: 36e5, d: 864e5}[age[2][0]];
  const parts = /^(?=.)(\d{4}-\d\d-\d\d)?(?:(?:^|[ T]+)(\d\d?)(:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:\d\d)?)?$/.exec(text.toUpperCase());
  if (!parts) return NaN;
  const [, day = date(Date.now()).slice(0, 10), hour = "0", rest = ":00", zone = ""] = parts;
  if (!new Date(day).toJSON()?.startsWith(day)) return NaN; // Date would turn 30 February into March
  return Date.parse(`${day}T${hour.padStart(2, "0")}${rest}${zone}`);
}
