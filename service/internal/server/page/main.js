// Polls the server, and shows the view that the fragment of the URL names:
// LOG/PARTITION, LOG/PARTITION@OFFSET, "logs", "groups" or group=NAME.

async function poll() {
  let seconds = 1;
  try {
    if (!document.hidden) {
      pollMembers();
      const answer = await load("v1/logs");
      seconds = answer.seconds;
      takeLogs(answer);
      say($("problem"), "");
      $("search").hidden = false;
      show();
      tail?.catchUp();
      pollGroups();
      pollTransactions();
    }
  } catch (error) {
    if (error.reason === "UNAUTHENTICATED") return askForToken(error);
    say($("problem"), explain(error));
  }
  setTimeout(poll, 1000 * seconds);
}

function show() {
  if ($("search").hidden) return; // there is no answer yet
  const fragment = location.hash.slice(1), inGroups = /^(groups$|group=)/.test(fragment);
  if (inGroups === $("group-view").hidden) $("filter").value = "";
  $("to-groups").ariaCurrent = $("log-view").hidden = inGroups;
  $("to-logs").ariaCurrent = $("group-view").hidden = !inGroups;
  if (inGroups) {
    choose(undefined);
    showGroups(new URLSearchParams(fragment).get("group"));
  } else {
    const [, id, offset] = /^(.*?)(?:@0*(\d+))?$/.exec(fragment);
    if (known.has(id)) $("to-logs").hash = fragment;
    showLogs(id, offset);
  }
}

// filtered returns the items whose text has each word of the filter, and says how many there are.
function filtered(all, textOf, noun) {
  const words = $("filter").value.toLowerCase().match(/\S+/g) ?? [];
  const found = !words.length ? all : all.filter(item => {
    const text = textOf(item).toLowerCase();
    return words.every(word => text.includes(word));
  });
  const part = found.length > maxListed ? `${maxListed} of ` : "";
  say($("shown"), words.length ? `${part}${count(found.length, noun)} found` : part && part + count(found.length, noun));
  return found;
}

function askForToken(error) {
  say($("problem"), token && error.message);
  token = "";
  groups = undefined;
  takeLogs({logs: [], seconds: 1});
  showLogs();
  showGroups();
  showMembers({members: []});
  for (const id of ["transactions", "readers", "settings", "commits", "consumer-rows", "group-title"]) $(id).replaceChildren();
  mayMonitor = true;
  $("none").hidden = $("search").hidden = true;
  $("login").hidden = false;
  $("token").focus();
}

$("login").onsubmit = event => {
  event.preventDefault();
  token = $("token").value.trim();
  $("login").reset();
  $("login").hidden = true;
  poll();
};

const openRow = row => { if (row) location.hash = row.querySelector("a").hash; };

$("partitions").onclick = $("group-rows").onclick = ({target}) => target.closest("a") || openRow(target.closest("tr"));
$("search").onsubmit = event => {
  event.preventDefault();
  openRow(document.querySelector(".view:not([hidden]) > .list tbody tr:not([hidden])"));
};
$("skip").onclick = () => $($("log-view").hidden ? "group-title" : "title").focus();
onhashchange = $("filter").oninput = show;
say($("host"), `${location.host} · times in ${Intl.DateTimeFormat().resolvedOptions().timeZone}`);
poll();
