// Asks the server.

const maxSilence = 15000; // ms; a tail gets a heartbeat every 5 s

let token = "";
const clustered = "cluster" in document.documentElement.dataset;

const refusal = info => Object.assign(new Error(`${info.message} (${info.reason})`), {reason: info.reason, member: info.leader_id, address: info.leader_address});

async function get(path, signal, headers = {}) {
  if (token) headers.Authorization = "Bearer " + token;
  headers["Tidemark-No-Redirect"] = "1"; // a browser would not take the token along to another member
  const response = await fetch(path, {headers, signal, cache: "no-store", redirect: "manual"});
  if (response.ok) return response;
  const body = await response.json().catch(() => null); // a proxy may answer with HTML
  throw refusal(body?.error ?? {message: "the request has failed", reason: "HTTP " + response.status});
}

// parse leaves the integers that a Number may round as strings. The pattern matches only at the end
// of a field's name, since JSON escapes the quotes in a string.
const parse = json => JSON.parse(json.replace(/(?<=\w":)-?\d{16,20}(?=[,}])/g, '"$&"'));

// load returns an answer, its length, and the seconds until the page may ask for it again. A list of
// 10,000 logs has several MB.
async function load(path, signal = AbortSignal.timeout(maxSilence)) {
  const json = await (await get(path, signal)).text();
  return {...parse(json), length: json.length, seconds: Math.ceil(json.length / 500e3)};
}

const explain = error => error.reason ? error.message : "The server does not answer. The page keeps trying.";

function curl(path, options) {
  const agent = location.protocol === "https:" ? "-A follow " : ""; // see redirect.go
  if (clustered) options = (token ? "--location-trusted " : "-L ") + agent + options;
  return `curl ${token && '-H "Authorization: Bearer $TOKEN" '}${options} ${new URL("v1/logs/" + path, location.href)}`;
}
