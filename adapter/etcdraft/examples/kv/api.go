package main

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"time"
	"unicode/utf8"
)

const (
	requestTimeout = 5 * time.Second
	maxKey         = 1 << 10 // bytes
	maxValue       = 1 << 20 // bytes
)

func (n *node) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /keys/{key...}", n.serveRead)
	mux.HandleFunc("PUT /keys/{key...}", n.serveWrite)
	mux.HandleFunc("DELETE /keys/{key...}", n.serveWrite)
	mux.HandleFunc("POST /raft", n.serveMessages)
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(n.status.Load()) // fails only if the client is gone
	})
	return http.NewCrossOriginProtection().Handler(mux)
}

// serveRead answers once this node has applied all writes acknowledged before the request.
func (n *node) serveRead(w http.ResponseWriter, r *http.Request) {
	if err := newRequest(r.Context()).do(n.reads); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	value, found := n.store.get(r.PathValue("key"))
	if !found {
		http.Error(w, "no such key", http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	_, _ = w.Write(value) // fails only if the client is gone
}

func (n *node) serveWrite(w http.ResponseWriter, r *http.Request) {
	key := r.PathValue("key")
	if len(key) > maxKey || !utf8.ValidString(key) {
		http.Error(w, "the key must be UTF-8 of at most 1 KiB", http.StatusBadRequest)
		return
	}
	value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxValue))
	if err != nil {
		http.Error(w, "want a value of at most 1 MiB: "+err.Error(), http.StatusBadRequest)
		return
	}
	write := newRequest(r.Context())
	c := command{ID: write.id, Key: key, Value: value, Delete: r.Method == http.MethodDelete}
	if write.command, err = json.Marshal(c); err == nil {
		err = write.do(n.writes)
	}
	if err != nil {
		http.Error(w, "the write may take effect or not: "+err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// do passes r to the raft loop, and returns its result.
func (r *request) do(queue chan<- *request) error {
	ctx, cancel := context.WithTimeout(r.ctx, requestTimeout)
	defer cancel()
	for {
		select {
		case queue <- r:
			queue = nil
		case err := <-r.done:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
