package server

import (
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"io"
	"net/http"
	"strings"
)

//go:embed page.html
var page string

// pagePolicy lets the page run its own script and style, and talk to its own server. Trusted types
// make the browser refuse any assignment of HTML, so a record cannot become markup even by a bug.
var pagePolicy = strings.Join([]string{
	"default-src 'none'",
	"script-src " + hashOfElement("script"),
	"style-src " + hashOfElement("style"),
	"img-src data:",
	"connect-src 'self'",
	"base-uri 'none'",
	"form-action 'none'",
	"frame-ancestors 'none'",
	"require-trusted-types-for 'script'",
}, "; ")

// hashOfElement returns the hash of the page's one element with that tag, as a policy writes it.
func hashOfElement(tag string) string {
	_, text, _ := strings.Cut(page, "<"+tag+">")
	text, _, _ = strings.Cut(text, "</"+tag+">")
	// Git on Windows may change the line ends, and a browser changes them back before it hashes.
	hash := sha256.Sum256([]byte(strings.ReplaceAll(text, "\r\n", "\n")))
	return "'sha256-" + base64.StdEncoding.EncodeToString(hash[:]) + "'"
}

// servePage needs no credentials. The page holds no data: its script asks routes that check them.
func (s *Server) servePage(w http.ResponseWriter, _ *http.Request) {
	header := w.Header()
	header.Set("Content-Type", "text/html; charset=utf-8")
	header.Set("Content-Security-Policy", pagePolicy)
	header.Set("Referrer-Policy", "no-referrer")
	header.Set("Cache-Control", "no-cache")
	if s.config.Engine.Clustered() {
		io.WriteString(w, strings.Replace(page, "<html ", "<html data-cluster ", 1))
	} else {
		io.WriteString(w, page)
	}
}
