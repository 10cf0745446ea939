// The records of the chosen partition.

let tail; // fills the list of records: a Tail, or an Excerpt after a jump

// choose shows the records of a partition from an offset. Without an offset, it follows the end.
function choose(partition, offset) {
  $("tail").hidden = !partition;
  say($("title"), partition?.link.textContent ?? "");
  if (partition === tail?.partition && offset === tail?.offset) return;
  tail?.disconnect();
  $("records").replaceChildren();
  say($("remark"), "");
  $("earlier").ariaDisabled = $("later").ariaDisabled = true;
  $("empty").hidden = offset !== undefined;
  if (offset !== undefined) openSettings(false);
  tail = partition && (offset === undefined ? new Tail(partition) : new Excerpt(partition, offset));
}

// showState links to the page of the member that a refusal names.
function showState(state, failure, {member, address} = {}) {
  say($("state"), $("state").className = state);
  if (!/^https?:\/\//.test(address)) return say($("failure"), failure);
  const fragment = known.has(location.hash.slice(1).split("@")[0]) ? location.hash : "#" + tail?.partition.id;
  patch($("failure"), [element("span", "", "This member does not serve the partition. ", link(`${address}/${fragment}`, "Open it on " + member))]);
}

const firstShown = () => $("records").querySelector(".offset")?.textContent;
const hasEarlier = start => minus(firstShown() ?? 0, start) > 0;

// bytes shows a key or value.
function bytes(className, text, base64) {
  const all = text ?? base64;
  if (all === undefined) return [];
  return [
    base64 && mark("base64"),
    all ? element("bdi", className, visible(all.slice(0, maxText))) : mark("empty " + className),
    all.length > maxText && mark(`${number(all.length - maxText)} more characters`),
  ].filter(Boolean);
}

function recordRow(r) {
  const value = bytes("value", r.value, r.value_base64), headers = r.headers ?? [];
  const content = element("span", "content", ...bytes("key", r.key, r.key_base64), ...value.length ? value : [mark("tombstone")]);
  for (const h of headers.slice(0, 8)) content.append(...bytes("faint", `${h.key}=${h.value ?? h.value_base64 ?? ""}`), h.value_base64 ? mark("base64") : "");
  if (headers.length > 8) content.append(mark(`${number(headers.length - 8)} more headers`));
  const when = Object.assign(element("span", "time faint", date(r.timestamp_ms)), {title: `${r.timestamp_ms} ms since 1970`});
  return element("li", "", element("span", "offset faint", r.offset), when, content);
}

$("pause").onclick = () => tail.toggle();
