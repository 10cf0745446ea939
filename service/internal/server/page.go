package server

import (
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"io"
	"net/http"
	"strings"
)

//go:embed page
var pageFiles embed.FS

// The page is one document, with its style and its script inside.
var (
	pageStyle  = pageText("style.css")
	pageScript = `"use strict";` + "\n" + pageText("text.js", "requests.js", "members.js", "logs.js", "settings.js", "records.js", "tail.js", "jump.js", "groups.js", "transactions.js", "main.js")
	page       = strings.NewReplacer("<style>", "<style>"+pageStyle, "<script>", "<script>"+pageScript).Replace(pageText("index.html"))
)

func pageText(names ...string) (text string) {
	for _, name := range names {
		data, err := pageFiles.ReadFile("page/" + name)
		if err != nil {
			panic(err)
		}
		text += string(data)
	}
	// Git on Windows may change the line ends, and a browser changes them back before it hashes.
	return strings.ReplaceAll(text, "\r\n", "\n")
}

// pagePolicy lets the page run its own script and style, and talk to its own server. Trusted types
// make the browser refuse any assignment of HTML, so a record cannot become markup even by a bug.
var pagePolicy = strings.Join([]string{
	"default-src 'none'",
	"script-src " + policyHash(pageScript),
	"style-src " + policyHash(pageStyle),
	"img-src data:",
	"connect-src 'self'",
	"base-uri 'none'",
	"form-action 'none'",
	"frame-ancestors 'none'",
	"require-trusted-types-for 'script'",
}, "; ")

func policyHash(text string) string {
	hash := sha256.Sum256([]byte(text))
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
