// Follows the end of a partition.

const maxRows = 200;
const maxStart = 16e6;  // bytes, about, of the old records that a new tail asks for
const maxPending = 8e6; // characters that wait to be drawn
const maxLag = 5000;    // offsets; a tail that is later than this jumps to the end

class Tail {
  lastID;        // of the last event; undefined makes the next connection start near the end
  lastDrawn;     // offset of the last row
  recordLength;  // of its JSON
  pending = [];  // JSON of the records that are not drawn yet
  skipped = false; // since the last row; compaction also leaves offsets without a row
  paused = false;
  scrolledUp = false; // the list then does not scroll to new records

  constructor(partition) {
    this.partition = partition;
    say($("append"), curl(`${partition.log}/records${partition.n ? "?partition=" + partition.n : ""}`, "-d hello"));
    this.connect();
  }

  toggle() {
    this.paused = !this.paused;
    this.connect();
  }

  disconnect() {
    this.connection?.abort();
    this.connection = null;
    clearTimeout(this.timer);
    this.draw();
  }

  // A tail that is paused or hidden has no connection. It resumes as after any other interruption.
  async connect(failure = "", cause) {
    this.disconnect();
    say($("pause"), this.paused ? "Resume" : "Pause");
    if (this.paused || document.hidden) return showState("paused", "");
    showState("connecting", failure, cause);
    const connection = this.connection = new AbortController();
    const error = await this.receive(connection.signal).catch(e => e);
    if (this.connection !== connection) return;
    this.disconnect();
    if (["TRIMMED", "BEYOND_END", "NO_SUCH_LOG"].includes(error?.reason)) this.lastID = undefined;
    failure = error?.reason ? error.message : $("failure").textContent;
    showState("connecting", failure, error);
    this.timer = setTimeout(() => this.connect(failure, error), ["DENIED", "CORRUPT"].includes(error?.reason) ? 5000 : 1000);
  }

  // receive uses fetch, since EventSource cannot send a token.
  async receive(signal) {
    const {log, n, info} = this.partition, headers = this.lastID === undefined ? {} : {"Last-Event-ID": this.lastID};
    this.skipped ||= this.lastID === undefined;
    this.expectData();
    const fitting = Math.floor(maxStart * (info.high_watermark - info.start_offset) / (info.bytes || 1));
    const last = info.bytes > maxStart ? Math.min(Math.max(fitting, 1), 50) : 50;
    const response = await get(`v1/logs/${log}/tail?partition=${n}&last=${last}`, signal, headers);
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    signal.throwIfAborted();
    showState("live", "");
    for (let rest = ""; ;) {
      const {done, value} = await reader.read();
      if (done || signal.aborted) return;
      this.expectData();
      rest += value;
      if (!value.includes("\n")) continue; // a large record comes in hundreds of pieces
      const events = rest.split("\n\n");
      rest = events.pop();
      events.forEach(event => this.take(event));
      this.skipped ||= this.pending.length > maxRows;
      this.pending = this.pending.slice(-maxRows);
      if (this.pending.reduce((sum, data) => sum + data.length, 0) > maxPending) this.draw();
      this.drawing ??= setTimeout(() => this.draw(), 100);
    }
  }

  expectData() {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.connect(), maxSilence);
  }

  take(event) {
    const fields = {};
    for (const line of event.split("\n")) {
      const colon = line.indexOf(": ");
      fields[line.slice(0, colon)] = line.slice(colon + 2);
    }
    if (fields.event === "failure") throw refusal(JSON.parse(fields.data).error);
    if (fields.data) this.pending.push(fields.data);
    this.lastID = fields.id ?? this.lastID;
  }

  // catchUp compares with the end at the poll before. A tail that keeps up has passed that.
  catchUp() {
    if (this.connection && this.lastID && minus(this.partition.earlierEnd ?? 0, this.lastID.split(".")[0]) > maxLag) {
      this.lastID = undefined;
      this.connect();
    }
  }

  draw() {
    clearTimeout(this.drawing);
    this.drawing = null;
    const list = $("records");
    for (const data of this.pending.splice(0).slice(-maxRows)) {
      const record = parse(data), missed = this.lastDrawn === undefined ? 0 : minus(record.offset, this.lastDrawn) - 1n;
      if (missed < 0) list.replaceChildren(); // the log has begun again
      if (missed > 0 && this.skipped) list.append(element("li", "gap", `${number(missed)} not shown`));
      list.append(recordRow(record));
      this.lastDrawn = record.offset;
      this.recordLength = data.length;
      this.skipped = false;
    }
    while (list.childElementCount > maxRows) list.firstChild.remove();
    if (!this.scrolledUp) list.scrollTop = list.scrollHeight;
    $("earlier").ariaDisabled = !hasEarlier(this.partition.info.start_offset);
  }
}

$("records").onscroll = ({target: list}) => {
  if (!(tail instanceof Tail)) return;
  const atEnd = list.scrollTop + list.clientHeight > list.scrollHeight - 30;
  tail.scrolledUp = !atEnd && (tail.scrolledUp || list.scrollTop < tail.scrollTop);
  tail.scrollTop = list.scrollTop;
};
new ResizeObserver(() => setTimeout(() => tail?.draw?.())).observe($("records"));
document.onvisibilitychange = () => tail?.connect?.();
