package rollout

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strconv"
	"time"
)

// The types in this file have those fields of Kubernetes' objects that an update needs.

type statefulSet struct {
	Metadata struct{ Generation int64 }
	Spec     struct {
		Replicas, MinReadySeconds int
		Selector                  struct{ MatchLabels map[string]string }
	}
	Status struct {
		ObservedGeneration int64
		UpdateRevision     string
	}
}

type pod struct {
	Metadata struct {
		Name, UID, DeletionTimestamp string
		Labels                       map[string]string
	}
	Spec struct {
		Containers []struct {
			Ports []struct {
				Name          string
				ContainerPort int
			}
			Env []struct{ Name, Value string }
		}
	}
	Status struct {
		Phase, PodIP string
		Conditions   []struct {
			Type, Status       string
			LastTransitionTime time.Time
		}
	}
}

// exists is false for a pod that is missing or being deleted.
func (p *pod) exists() bool { return p.Metadata.UID != "" && p.Metadata.DeletionTimestamp == "" }

// pending reports whether the pod has not started, as with a misspelt image. Its eviction stops no member.
func (p *pod) pending() bool { return p.Status.Phase == "Pending" }

func (p *pod) readySince(t time.Time) bool {
	for _, c := range p.Status.Conditions {
		if c.Type == "Ready" {
			return p.exists() && c.Status == "True" && !c.LastTransitionTime.After(t)
		}
	}
	return false
}

// prober checks no certificate, like the kubelet. It sends no credentials.
var prober = http.Client{
	Timeout:   2 * time.Second,
	Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true},
}

// probe asks the member itself whether it is ready.
func (p *pod) probe(ctx context.Context) error {
	url, err := p.probeURL()
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	res, err := prober.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return errors.New(res.Status)
	}
	return nil
}

// probeURL does not use the pod's own probe, since a service mesh may have rewritten it.
func (p *pod) probeURL() (string, error) {
	for _, c := range p.Spec.Containers {
		scheme := "http://"
		for _, e := range c.Env {
			if e.Name == "TIDEMARK_TLS_CERT" && e.Value != "" {
				scheme = "https://"
			}
		}
		for _, port := range c.Ports {
			if port.Name == "api" && p.Status.PodIP != "" {
				return scheme + net.JoinHostPort(p.Status.PodIP, strconv.Itoa(port.ContainerPort)) + "/readyz", nil
			}
		}
	}
	return "", errors.New("the pod has no address, or no port named api")
}
