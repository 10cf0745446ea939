// The members of a cluster.

let mayMonitor = true, asking = false;

// pollMembers does not hold up the list of logs. The status takes a second if a member is down.
async function pollMembers() {
  if (!clustered || !mayMonitor || asking) return;
  asking = true;
  try {
    showMembers(await load("v1/status"));
  } catch (error) {
    mayMonitor = error.reason !== "DENIED";
    showMembers({members: []});
  }
  asking = false;
}

function showMembers({members, member_id: self, leaderless}) {
  say($("leaderless"), leaderless ? `Partitions without a leader: ${number(leaderless)}. This member may lack their newest records.` : "");
  $("members").hidden = !members.length;
  patch($("roster"), members.map(m => {
    const role = m.leaving ? "leaving" : !m.settled ? "changing" : m.draining ? "draining" : m.learner ? "learner" : "voter";
    return element("tr", "",
      cell("", /^https?:\/\//.test(m.address) ? link(m.address, m.id) : m.id, element("span", "faint", m.id === self ? " (this page)" : "")),
      cell("wide", m.address), cell("", role), cell("", number(m.leads)), m.live ? cell("", number(m.lag_entries)) : cell("bad", m.slow ? "slow" : "no answer"));
  }));
}
