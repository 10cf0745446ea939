package server

import (
	"net/http"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/reason"
)

// noRedirectHeader comes from the page. A browser shows a script neither the target nor the body of a redirect.
const noRedirectHeader = "Tidemark-No-Redirect"

// sendOn answers with an error whose reason is NotLeader, and helps the client to the leader.
func (x *exchange) sendOn(e *reason.Error) {
	header, leader, shared := x.w.Header(), e.Info.LeaderAddress, x.api.sharesAddress(e)
	if shared || leader == "" {
		header.Set("Connection", "close") // a balancer may give the next connection to another member
	}
	known := shared || leader != "" && leader != x.api.config.Engine.Self().ClientAddress
	// With --location-trusted, curl would send its token to the leader even without TLS.
	redirect := known && x.r.Header.Get(noRedirectHeader) == "" && (x.r.TLS == nil || strings.HasPrefix(leader, "https://"))
	isCurl := strings.HasPrefix(x.r.UserAgent(), "curl/")
	if redirect && isCurl && !isDirectHTTP1(x.r) {
		redirect = false
		e = &reason.Error{Info: proto.CloneOf(e.Info)}
		e.Info.Message += "; over HTTP/2 or a proxy, curl gets a redirect only with -L -A follow"
	}
	if !redirect {
		header.Set("Retry-After", "1")
		x.write(http.StatusServiceUnavailable, errorJSON(e))
		return
	}
	header.Set("Location", strings.TrimRight(leader, "/")+x.r.URL.RequestURI())
	if isCurl {
		x.redirectCurl(errorJSON(e))
	} else {
		x.write(http.StatusTemporaryRedirect, errorJSON(e))
	}
}

// redirectCurl sends a redirect that curl either follows or fails on. Without -L, curl takes a whole
// redirect for a success, even with --fail, and its request does not show that flag.
//
// So the body is one byte shorter than its header says, and curl exits with 18. With -L, curl does not read
// the body of a redirect on a connection that closes. HTTP/2 and proxies have no such rule.
func (x *exchange) redirectCurl(json []byte) {
	json = append(json, '\n')
	header := x.w.Header()
	header.Set("Connection", "close")
	header.Set("Content-Type", "application/json")
	header.Set("Content-Length", strconv.Itoa(len(json)+1))
	x.w.WriteHeader(http.StatusTemporaryRedirect)
	x.w.Write(json) // after an error there is nobody to tell
}

// isDirectHTTP1 reports whether r uses HTTP/1.1, and shows no sign of a proxy.
func isDirectHTTP1(r *http.Request) bool {
	h := r.Header
	return r.Proto == "HTTP/1.1" && h["Via"] == nil && h["Forwarded"] == nil && h["X-Forwarded-For"] == nil
}
