package server

import (
	"bufio"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"strings"
)

const (
	webBinary = "application/grpc-web"
	webText   = "application/grpc-web-text"
)

// withWebText serves the text form of gRPC-Web, which is the binary form in base64. Both bodies may
// consist of several pieces, each with its own padding.
func withWebText(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		codec, ok := strings.CutPrefix(r.Header.Get("Content-Type"), webText)
		if !ok {
			next.ServeHTTP(w, r)
			return
		}
		r = r.Clone(r.Context())
		r.Header.Set("Content-Type", webBinary+codec)
		r.Body, r.ContentLength = io.NopCloser(&textReader{text: bufio.NewReader(r.Body)}), -1
		answer := &textWriter{ResponseWriter: w}
		next.ServeHTTP(answer, r)
		answer.endPiece()
	})
}

// textReader decodes pieces of base64, and skips line ends. The decoder of encoding/base64 takes no
// data after padding.
type textReader struct {
	text    *bufio.Reader
	group   [3]byte
	decoded []byte // the part of group that is not read yet
}

func (r *textReader) Read(p []byte) (n int, err error) {
	for n < len(p) && (n == 0 || r.text.Buffered() >= 4) {
		if len(r.decoded) == 0 {
			if err := r.decodeGroup(); err != nil {
				return n, err
			}
		}
		copied := copy(p[n:], r.decoded)
		n, r.decoded = n+copied, r.decoded[copied:]
	}
	return n, nil
}

var errNotBase64 = errors.New("a body of the type " + webText + " must be base64, with padding")

func (r *textReader) decodeGroup() error {
	var text [4]byte
	for n := 0; n < len(text); {
		c, err := r.text.ReadByte()
		if err == io.EOF && n > 0 {
			return errNotBase64
		} else if err != nil {
			return err
		} else if c != '\r' && c != '\n' {
			text[n], n = c, n+1
		}
	}
	n, err := base64.StdEncoding.Decode(r.group[:], text[:])
	if err != nil {
		return errNotBase64
	}
	r.decoded = r.group[:n]
	return nil
}

// textWriter encodes an answer. Each flush ends a piece, so that the client gets whole messages.
type textWriter struct {
	http.ResponseWriter
	piece io.WriteCloser // nil between pieces
}

func (w *textWriter) setType() {
	if kind := w.Header().Get("Content-Type"); strings.HasPrefix(kind, webBinary) && !strings.HasPrefix(kind, webText) {
		w.Header().Set("Content-Type", webText+kind[len(webBinary):])
	}
}

func (w *textWriter) Write(p []byte) (int, error) {
	if w.piece == nil {
		w.setType()
		w.piece = base64.NewEncoder(base64.StdEncoding, w.ResponseWriter)
	}
	return w.piece.Write(p)
}

func (w *textWriter) endPiece() {
	if w.setType(); w.piece != nil {
		w.piece.Close() // the next write fails too
		w.piece = nil
	}
}

func (w *textWriter) Flush() {
	w.endPiece()
	http.NewResponseController(w.ResponseWriter).Flush()
}

func (w *textWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
