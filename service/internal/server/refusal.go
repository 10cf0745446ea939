package server

import (
	"net/http"
	"strings"

	"github.com/tidemark/tidemark/service/reason"
)

// keepConnectionHeader comes from the Go client, which opens new connections by itself.
const keepConnectionHeader = "Tidemark-Keep-Connection"

// withRefusals lets a stock gRPC client repeat a call that the server has refused as a whole.
//
// A retry policy repeats only an error that comes in the first frame of the answer (Trailers-Only).
// Connect always sends the headers first. That must stay so for UnknownOutcome, which has the same
// code as NotLeader and is not safe to repeat.
func withRefusals(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := &refusalWriter{ResponseWriter: w, call: callOf(r.Context())}
		if next.ServeHTTP(answer, r); answer.begun {
			return
		}
		for key, values := range w.Header() {
			if name, ok := strings.CutPrefix(key, http.TrailerPrefix); ok {
				delete(w.Header(), key)
				w.Header()[name] = values
			}
		}
		answer.begin()
	})
}

// refusalWriter holds back the headers of a refusal until the handler has returned.
type refusalWriter struct {
	http.ResponseWriter
	call  *call
	begun bool // the headers are final
}

func (w *refusalWriter) begin() {
	c := w.call
	if !w.begun && c.server.sharesAddress(c.result) && c.request.Header.Get(keepConnectionHeader) == "" {
		w.Header().Set("Connection", "close") // under HTTP/2 a GOAWAY, which lets running calls finish
	}
	w.begun = true
}

func (w *refusalWriter) WriteHeader(status int) {
	w.begin()
	w.ResponseWriter.WriteHeader(status)
}

func (w *refusalWriter) Write(p []byte) (int, error) {
	w.begin()
	return w.ResponseWriter.Write(p)
}

func (w *refusalWriter) Flush() {
	if w.begun || !safeToRepeat(w.call.result) {
		w.begin()
		http.NewResponseController(w.ResponseWriter).Flush()
	}
}

func (w *refusalWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// safeToRepeat reports whether the call has changed nothing, and may succeed later.
func safeToRepeat(err error) bool {
	r := reason.Of(err)
	return r == reason.NotLeader || r == reason.Stopping || r == reason.Overloaded
}
