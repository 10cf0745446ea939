// The settings of a log. The unit comes from the end of a name, so a new setting needs no code here.

const endless = 2n ** 63n - 1n; // Kafka's "no limit"

// The meaning of 0 or "", as LogConfig describes it.
const defaults = {
  retention_ms: "no limit", retention_bytes: "no limit", segment_bytes: size(64 << 20), max_record_bytes: size(1 << 20),
  delete_retention_ms: duration(864e5), min_compaction_lag_ms: duration(0), compression: "none",
};

// inUnits returns a value in words, or undefined if it has no unit.
function inUnits(key, value) {
  if (/[._]ratio$/.test(key) && value !== "" && isFinite(value)) return `${+(value * 100).toFixed(4)} %`;
  const unit = /(?:^|[._])(ms|bytes)$/.exec(key)?.[1];
  if (!unit || !/^(-1|\d+)$/.test(value)) return;
  return value < 0 || BigInt(value) >= endless ? "no limit" : unit === "ms" ? duration(value) : size(value);
}

function settingRow([key, value]) {
  const words = inUnits(key, value), row = (...shown) => element("div", "", element("dt", "", name(key)), element("dd", "", ...shown));
  if (typeof value === "boolean") return row(value ? "on" : "off");
  if (!value && Object.hasOwn(defaults, key)) return row(element("small", "faint", "default"), " ", defaults[key]);
  if (words) return row(element("small", "faint", value), " ", words);
  return row(value === "" ? mark("empty") : name(String(value), maxText));
}

// showSettings gives each map in the configuration a list of its own.
function showSettings(config) {
  const fields = Object.entries(config), isMap = ([, value]) => typeof value === "object";
  const lists = [["Settings of the log", fields.filter(f => !isMap(f))],
    ...fields.filter(isMap).map(([key, map]) => [key === "kafka_configs" ? "Kafka's topic configs, as they were set" : key, Object.entries(map).sort()])];
  patch($("settings"), lists.flatMap(([title, rows]) => rows.length ? [element("h3", "", title), element("dl", "", ...rows.map(settingRow))] : []));
}

function openSettings(open) {
  $("configure").ariaExpanded = $("reader").hidden = open;
  $("settings").hidden = !open;
}

$("configure").onclick = () => openSettings($("settings").hidden);
