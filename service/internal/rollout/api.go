package rollout

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// api is a client of Kubernetes' API server, for one namespace.
type api struct {
	client     http.Client
	tokenFile  string
	sets, pods string // URLs
}

func newAPI(address, account string) (*api, error) {
	namespace, err := os.ReadFile(filepath.Join(account, "namespace"))
	if err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(filepath.Join(account, "ca.crt"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca) // without a certificate, each call fails
	return &api{
		client:    http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}},
		tokenFile: filepath.Join(account, "token"),
		sets:      fmt.Sprintf("https://%s/apis/apps/v1/namespaces/%s/statefulsets", address, namespace),
		pods:      fmt.Sprintf("https://%s/api/v1/namespaces/%s/pods", address, namespace),
	}, nil
}

// read returns a StatefulSet, and its pods by number. A missing pod has only its name.
func (a *api) read(ctx context.Context, name string) (*statefulSet, []*pod, error) {
	set, err := call[statefulSet](ctx, a, http.MethodGet, a.sets+"/"+name, "")
	if err != nil {
		return nil, nil, err
	}
	var labels []string
	for key, value := range set.Spec.Selector.MatchLabels {
		labels = append(labels, key+"="+value)
	}
	slices.Sort(labels)
	list, err := call[struct{ Items []*pod }](ctx, a, http.MethodGet, a.pods+"?labelSelector="+url.QueryEscape(strings.Join(labels, ",")), "")
	if err != nil {
		return nil, nil, err
	}
	pods := make([]*pod, set.Spec.Replicas)
	for i := range pods {
		pods[i] = new(pod)
		pods[i].Metadata.Name = fmt.Sprint(name, "-", i)
		for _, p := range list.Items {
			if p.Metadata.Name == pods[i].Metadata.Name {
				pods[i] = p
			}
		}
	}
	return set, pods, nil
}

// evict fails if the disruption budget is used up, or if a new pod has the name of p.
func (a *api) evict(ctx context.Context, p *pod) error {
	const eviction = `{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": %q}, "deleteOptions": {"preconditions": {"uid": %q}}}`
	_, err := call[struct{}](ctx, a, http.MethodPost, a.pods+"/"+p.Metadata.Name+"/eviction", fmt.Sprintf(eviction, p.Metadata.Name, p.Metadata.UID))
	return err
}

func call[Answer any](ctx context.Context, a *api, method, url, body string) (*Answer, error) {
	token, err := os.ReadFile(a.tokenFile) // the kubelet renews it
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	req.Header.Set("Content-Type", "application/json")
	res, err := a.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode >= http.StatusMultipleChoices {
		var refusal struct{ Message string }
		json.NewDecoder(res.Body).Decode(&refusal) // without a message, the status must do
		return nil, fmt.Errorf("%s %s: %s: %s", method, req.URL.Path, res.Status, refusal.Message)
	}
	answer := new(Answer)
	if err := json.NewDecoder(res.Body).Decode(answer); err != nil {
		return nil, fmt.Errorf("%s %s: %w", method, req.URL.Path, err)
	}
	return answer, nil
}
