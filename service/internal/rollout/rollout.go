// Package rollout replaces the outdated pods of the Helm chart. It stops a member only while all others
// are ready.
//
// Kubernetes' own rolling update cannot do that. The members must start in parallel, and for such a
// StatefulSet it waits only for the pods with higher numbers. So the chart has the strategy OnDelete, and
// runs an [Updater].
//
// An Updater keeps no state between its steps, so it may stop at any time. It evicts pods and never deletes
// them. The disruption budget thus settles a race with a node's drain, or with a second Updater.
package rollout

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// An Updater updates the pods of one StatefulSet.
type Updater struct {
	api  *api
	name string
	done atomic.Bool // the result of the last step; only Run stores it
}

// New returns an Updater for the StatefulSet of that name. The address is the HOST:PORT of the API server,
// and account is the directory of a service account's files.
func New(address, account, name string) (*Updater, error) {
	api, err := newAPI(address, account)
	if err != nil {
		return nil, err
	}
	return &Updater{api: api, name: name}, nil
}

// ServeHTTP answers 200 if all pods are updated and ready. That lets "helm --wait" wait for them.
func (u *Updater) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	if !u.done.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

// Run updates pods until ctx ends. It logs each eviction, and each new cause for waiting.
func (u *Updater) Run(ctx context.Context, logger *slog.Logger) {
	var cause string
	for ctx.Err() == nil {
		evicted, err := u.step(ctx)
		done := err == nil && evicted == ""
		switch {
		case evicted != "":
			logger.Info("evicted an outdated pod", "pod", evicted)
		case err != nil && err.Error() != cause:
			logger.Warn("waiting", "cause", err)
		case done && !u.done.Load():
			logger.Info("all pods are updated and ready")
		}
		cause = fmt.Sprint(err)
		u.done.Store(done)
		select {
		case <-time.After(2 * time.Second):
		case <-ctx.Done():
		}
	}
}

// step evicts one pod and returns its name, or returns the cause for waiting. It returns neither if all
// pods are updated and ready.
func (u *Updater) step(ctx context.Context) (evicted string, err error) {
	set, pods, err := u.api.read(ctx, u.name)
	if err != nil {
		return "", err
	}
	next, err := choose(set, pods, time.Now())
	if next == nil {
		return "", err
	}
	// If a node fails, Kubernetes calls its pods ready for most of a minute.
	for _, other := range pods {
		if other == next || next.pending() {
			continue
		}
		if err := other.probe(ctx); err != nil {
			return "", fmt.Errorf("%s fails its readiness probe: %w", other.Metadata.Name, err)
		}
	}
	if err := u.api.evict(ctx, next); err != nil {
		return "", err
	}
	return next.Metadata.Name, nil
}

// choose returns the next pod to evict, or the cause for waiting, or neither.
//
// A pod that is down goes first, so that a rollback replaces a bad image. But if two are down, both stay:
// a member that is not ready may still vote, and its replacement may never start.
func choose(set *statefulSet, pods []*pod, now time.Time) (*pod, error) {
	if set.Status.ObservedGeneration != set.Metadata.Generation {
		return nil, errors.New("the controller has not seen the last change of the StatefulSet")
	}
	var down []string
	for _, p := range pods {
		if !p.readySince(now.Add(-time.Duration(set.Spec.MinReadySeconds) * time.Second)) {
			down = append(down, p.Metadata.Name)
		}
	}
	for _, p := range slices.Backward(pods) {
		outdated := p.exists() && p.Metadata.Labels["controller-revision-hash"] != set.Status.UpdateRevision
		othersReady := len(down) == 0 || len(down) == 1 && down[0] == p.Metadata.Name
		if outdated && (othersReady || p.pending()) {
			return p, nil
		}
	}
	if len(down) == 0 {
		return nil, nil
	}
	cause := fmt.Sprintf("not yet ready for %d s: %s", set.Spec.MinReadySeconds, strings.Join(down, ", "))
	if len(down) > 1 {
		cause += ". If they need a new image or new settings to become ready, delete these pods"
	}
	return nil, errors.New(cause)
}
