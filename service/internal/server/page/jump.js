// Jumps to an offset or a time, and turns the pages from there.

const pageRows = 100;
const pageBytes = 2 << 20;

const goTo = (partition, offset) => { location.hash = `${partition.id}@${offset}`; };
const read = ({log, n}, from, limit, signal) => load(`v1/logs/${log}/records?partition=${n}&from=${from}&limit=${limit}&max_bytes=${pageBytes}`, signal);
const bounds = ({log, n}, query, signal) => load(`v1/logs/${log}/offsets?partition=${n}${query}`, signal);

// An Excerpt is one page of records. It has fewer than pageRows if they are large.
class Excerpt {
  connection = new AbortController();

  constructor(partition, offset) {
    Object.assign(this, {partition, offset});
    say($("pause"), "Follow");
    this.fill();
  }

  disconnect() {
    this.connection.abort();
    clearTimeout(this.timer);
  }

  toggle() {
    location.hash = this.partition.id;
  }

  async fill() {
    const {signal} = this.connection;
    clearTimeout(this.timer);
    showState("loading", "");
    try {
      const {start_offset: start, high_watermark: end, durable_end: durable} = await bounds(this.partition, "", signal);
      let from = this.offset, remark = "";
      if (minus(from, end) >= 0) {
        from = minus(end, start) > 0 ? minus(end, 1) : end;
        remark = durable ? `The records from offset ${number(end)} on wait for an open transaction.` :
          `Offset ${number(this.offset)} has no record yet. The next record gets offset ${number(end)}.`;
      } else if (minus(from, start) < 0) {
        from = start;
        remark = `Offset ${number(this.offset)} is trimmed. The log starts at offset ${number(start)}.`;
      }
      const page = await read(this.partition, from, pageRows, signal);
      signal.throwIfAborted();
      $("records").replaceChildren(...page.records.map(recordRow));
      $("records").scrollTop = 0;
      say($("remark"), remark || (firstShown() === from ? "" : `Offset ${number(from)} has no record: it is compacted, aborted, or the end of a transaction.`));
      this.next = page.next_offset;
      this.recordLength = page.length / (page.records.length || 1);
      $("earlier").ariaDisabled = minus(from, start) <= 0;
      showState("paused", "");
      this.catchUp();
    } catch (error) {
      if (signal.aborted) return;
      showState("loading", explain(error), error);
      this.timer = setTimeout(() => this.fill(), 5000);
    }
  }

  catchUp() {
    $("later").ariaDisabled = this.next === undefined || minus(this.partition.end, this.next) <= 0;
  }
}

// earlier returns where the page before the present one starts. Compaction may have left long runs of
// offsets without a record, so it goes back in growing steps until it finds a record.
async function earlier({partition, offset, recordLength = 1}) {
  const step = Math.min(Math.floor(pageBytes / recordLength) || 1, pageRows);
  const first = firstShown() ?? offset, {start_offset: start} = await bounds(partition, "");
  for (let back = BigInt(step); minus(first, start) > back; back *= 2n) {
    const [record] = (await read(partition, minus(first, back), 1)).records;
    if (record && minus(record.offset, first) < 0) return record.offset;
  }
  const [record] = (await read(partition, start, 1)).records;
  return record && minus(record.offset, first) < 0 ? record.offset : start;
}

// place returns the offset that a user's text means.
async function place(partition, text) {
  if (/^\d[\d,]*$/.test(text)) return BigInt(text.replaceAll(",", ""));
  const ms = parseTime(text), now = date(Date.now()).slice(0, 16);
  if (!isNaN(ms)) return (await bounds(partition, "&timestamp_ms=" + ms)).offset_at_timestamp;
  throw Object.assign(new Error(`Want an offset, a time such as ${now} or ${now.slice(11)}, or an age such as 15m or 2d.`), {reason: "INVALID"});
}

// jump goes to the offset that find returns, unless the user has gone elsewhere in the meantime.
async function jump(find) {
  const from = tail;
  try {
    const offset = await find(from);
    if (tail !== from) return;
    if (String(offset) === from.offset) from.fill();
    goTo(from.partition, offset);
  } catch (error) {
    if (tail === from) $("remark").replaceChildren(element("span", "bad", error.reason ? error.message : "The server does not answer."));
  }
}

$("jump").onsubmit = event => {
  event.preventDefault();
  jump(({partition}) => place(partition, $("place").value.trim()));
};
// A button that is really disabled would lose the focus with each page.
$("earlier").onclick = ({target}) => target.ariaDisabled === "true" || jump(earlier);
$("later").onclick = ({target}) => target.ariaDisabled === "true" || goTo(tail.partition, tail.next);
if (innerWidth > 720) $("place").placeholder += `: 120, 15m, ${date(Date.now()).slice(0, 16)}`;
