// Package auth decides who a caller is, and what the caller may do.
//
// A [Guard] holds the server's certificate, the client CAs, the tokens and the ACL. Each comes from
// a file, and follows that file while the server runs. A [PeerTLS] does the same for the members of
// a cluster, which have a CA of their own.
//
// # Principals
//
// A principal starts with its source, so one source cannot impersonate another:
//
//	user:ann              a bearer token with the name ann
//	spiffe://prod/orders  the URI SAN of a client certificate: SCHEME://NAME or urn:NAME
//	dns:orders.prod       the first DNS SAN, in lower case, if there is no URI SAN
//	cn:orders             the common name, if there is neither and Config.CommonName is set
//	anonymous             a caller without credentials, where the server lets one in
//
// A certificate with several URI SANs is refused, as SPIFFE demands. So is a certificate whose URI
// SAN has another form, or the scheme user, dns or cn. Its other names do not help.
//
// If a caller shows both a certificate and a token, both must be valid, and the token names the
// caller. So a proxy can connect with its own certificate and pass on the tokens of its users.
//
// # Tokens
//
// Each line of the tokens file has a name and the SHA-256 of a token, in hex. A # starts a comment.
// A name may have several tokens, so that a new one can overlap with the old one. [NewToken] makes
// a token and its line. Do not use a password as a token: SHA-256 does not slow down guessing.
//
// For a login with [SCRAM], the comment of the line must have the word "scram1=..." that NewToken
// writes. It holds the StoredKey and the ServerKey of RFC 5802, for SHA-256 and SHA-512. The word
// counts only with the name and the hash that it was made for. [TokenLine] makes it for an existing token.
// It is in a comment so that servers without SCRAM can share the file.
//
// An empty file is an error, because a file is empty for a moment while an editor saves it. If it stays
// empty or missing for five seconds, every token is refused. To revoke the last token without an error, leave a comment in the file.
//
// # ACL
//
// Without an ACL file, every principal may do everything. With one, a request needs a rule that
// allows it, and no rule that denies it. The order of the rules does not matter.
//
//	{"rules": [
//	  {"principals": ["spiffe://prod/*", "user:ann"], "actions": ["append", "read"],
//	   "logs": ["orders", "audit-*"], "effect": "allow"},
//	  {"principals": ["user:*"], "actions": ["*"], "logs": ["audit-*"], "effect": "deny"},
//	  {"principals": ["user:ann"], "actions": ["group"], "groups": ["audit-*"], "effect": "allow"},
//	  {"principals": ["dns:prometheus.prod"], "actions": ["monitor"], "effect": "allow"}
//	]}
//
// A * matches any text, including slashes and dots. A pattern for principals is * alone, or has one
// of the forms above with its source or scheme written out: "dns:*.prod", not "*.prod". No action
// implies another: admin does not include read.
//
// The actions monitor, cluster and backup concern the whole server. A rule with only these actions needs no
// "logs". In any other rule, they apply only if "logs" has the pattern *. A backup has all logs, also
// the denied ones. So a rule allows backup only if it names that action without a wildcard.
//
// The action group applies to the consumer groups that a rule lists in "groups". If a rule has the
// pattern * in "logs" and no "groups", it covers all groups. To commit, fetch or delete the offsets
// of a log, a caller also needs read on that log.
//
// The action transaction applies in the same way to the ids in "transactional_ids". A transactional producer needs it
// beside append, and for offsets also group and read. With it, a caller can fence the producer of that id.
//
// The action admin includes a change of the log's replication factor. That moves its replicas, and
// does not need the action cluster.
//
// Every principal can see the brokers of a cluster. Kafka's DescribeLogDirs also shows it the size and
// the free space of the disk. That answer and the list of moves name only the logs to which the caller
// has a right.
//
// # Reloading and revoking
//
// [Guard.Reload] compares the content of the files, not their times. If a file is bad or missing,
// its last good version stays in force. Replace a file by renaming a new one over it: a list of
// tokens or certificates that is cut between two entries looks complete.
//
// [Guard.Identify] checks against the files in force, not those at the time of the handshake. To
// revoke a token or a CA, remove it from its file. To revoke one certificate, deny its principal in
// the ACL: this package reads no revocation lists. To change the CA without refusing anybody, list
// both CAs until the last connection with an old certificate has ended.
package auth
