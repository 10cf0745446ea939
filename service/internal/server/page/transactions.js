// The oldest open transaction.

let transactionsDue = 0; // the time of the next request

// pollTransactions takes a stale list, as pollGroups does. Once the line is there it stays, so
// short transactions do not move the page up and down.
async function pollTransactions() {
  if (performance.now() < transactionsDue) return;
  transactionsDue = Infinity;
  const {transactions, seconds} = await load("v1/transactions?stale=true").catch(() => ({seconds: 1}));
  transactionsDue = performance.now() + 1000 * (seconds - 1);
  if (!$("login").hidden) return;
  const line = $("transactions");
  if (transactions?.length) patch(line, [oldestTransaction(transactions)]);
  else if (line.hasChildNodes()) say(line, transactions ? "No transaction is open." : "The open transactions are unknown.");
}

function oldestTransaction([t, ...others]) {
  const age = t.age_ms < 1000 ? t.age_ms : t.age_ms - t.age_ms % 1000;
  const logs = logsOf(t), more = logs.length > 3 ? ` and ${number(logs.length - 3)} more` : "";
  return element("span", "", others.length ? `Oldest of ${number(others.length + 1)} open transactions: ` : "Open transaction: ",
    name(t.transactional_id, 80), ` · ${duration(age)} old`, t.state === "Ongoing" ? "" : " · decided",
    logs.length ? ` · readers of ${logs.slice(0, 3).join(", ")}${more} may wait for it` : "");
}
