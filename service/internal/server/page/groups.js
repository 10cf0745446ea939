// The consumer groups, and their lag.

const maxReaders = 4; // groups that the card of a partition names

let groups;        // undefined before the first answer
let groupsDue = 0; // the time of the next request
let chosenGroup;   // its name

// pollGroups takes a stale list, since the page cannot follow a redirect to the coordinator.
async function pollGroups() {
  if (performance.now() < groupsDue) return;
  groupsDue = Infinity;
  const answer = await load("v1/groups?stale=true").catch(error => ({groups, seconds: 1, error}));
  groupsDue = performance.now() + 1000 * (answer.seconds - 1);
  if (!$("login").hidden) return;
  groups = answer.groups;
  say($("group-problem"), answer.error ? explain(answer.error) : "");
  show();
}

const groupLink = (g, limit) => link("#group=" + encodeURIComponent(g.group), name(g.group, limit));
const lagCell = ({lag}) => cell(lag ? "lag" : "faint", lag === undefined ? "–" : number(lag));
const logsOf = g => [...new Set(g.partitions.map(p => p.log))];
const largestLagFirst = (a, b) => (b.lag ?? 0) - (a.lag ?? 0);
const states = {
  Empty: "no members", Stable: "stable",
  PreparingRebalance: "rebalancing", CompletingRebalance: "rebalancing", Assigning: "rebalancing", Reconciling: "rebalancing",
};

// cut returns the items that get a row. In a long list, those are the ones with the largest lag.
const cut = items => items.length <= maxListed ? items : [...items].sort(largestLagFirst).slice(0, maxListed);

function showGroups(wanted) {
  const all = groups ?? [], found = filtered(all, g => [g.group, ...logsOf(g)].join("\n"), "group"), rows = cut(found);
  const chosen = all.find(g => g.group === wanted) ?? all.find(g => g.group === chosenGroup) ?? rows[0];
  $("no-group").hidden = groups?.length !== 0;
  $("groups").hidden = !rows.length;
  $("group").hidden = !chosen;
  $("group-rows").querySelector("[aria-current]")?.removeAttribute("aria-current"); // patch then keeps that link
  patch($("group-rows"), rows.map(groupRow));
  $("group-rows").rows[rows.indexOf(chosen)]?.querySelector("a").setAttribute("aria-current", true);
  if (chosen?.group !== chosenGroup) reveal($("group-rows").rows[rows.indexOf(chosen)]);
  chosenGroup = chosen?.group;
  if (chosen) showGroup(chosen);
}

function groupRow(g) {
  const logs = logsOf(g);
  return element("tr", "", cell("", groupLink(g)),
    cell("text wide", logs.slice(0, 3).join(", "), element("span", "faint", logs.length > 3 ? ` and ${number(logs.length - 3)} more` : "")),
    cell(g.members.length ? "text" : "text faint", states[g.state] ?? g.state), cell("wide", number(g.members.length)),
    cell("wide faint", g.used_ms ? minute(g.used_ms) : "–"), lagCell(g));
}

function showGroup(g) {
  const more = all => all.length <= maxListed ? [] :
    [element("tr", "", Object.assign(cell("faint", `${number(all.length - maxListed)} more are not shown`), {colSpan: 4}))];
  say($("group-title"), g.group);
  say($("summary"), g.members.length ? visible(`${count(g.members.length, "member")} · ${g.protocol.slice(0, 40) || "no protocol yet"} · generation ${g.generation}`) : "");
  patch($("commits"), [...cut(g.partitions).map(commitRow), ...more(g.partitions)]);
  $("consumers").hidden = !g.members.length;
  patch($("consumer-rows"), [...cut(g.members).map(m => element("tr", "", cell("", name(m.id)),
    cell("text wide", name(m.client_id)), cell("text wide", name(m.instance_id)), cell("text", name(m.host)))), ...more(g.members)]);
}

function commitRow(p) {
  const id = `${p.log}/${p.partition}`;
  const committed = p.offset === undefined ? "–" : Object.assign(link(`#${id}@${p.offset}`, number(p.offset)), {title: "Show the records from here"});
  return element("tr", "", cell("", link("#" + id, p.log, element("span", "faint", ` / ${p.partition}`))),
    cell("text wide", name(p.member_id, 24)), cell("text wide", name(p.metadata, 80)),
    cell("", committed), cell("wide", p.end_unknown ? "–" : number(p.high_watermark)), lagCell(p));
}

// showReaders names the groups with the largest lag in a partition.
function showReaders({log, info}) {
  const readers = (groups ?? []).flatMap(g => {
    const lag = g.partitions.find(p => p.log === log && p.partition === info.partition)?.lag;
    return lag === undefined ? [] : [{group: g.group, lag}];
  }).sort(largestLagFirst);
  const items = readers.slice(0, maxReaders).map(r => element("span", "", groupLink(r, 30), " ", number(r.lag)));
  if (readers.length > maxReaders) items.push(element("span", "", link("#groups", `${number(readers.length - maxReaders)} more`)));
  patch($("readers"), items.length ? [element("span", "", "Lag of groups:"), ...items] : []);
}
