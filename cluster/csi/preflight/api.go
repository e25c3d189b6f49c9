package preflight

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

// API is a Kubernetes API server. These few requests do not justify a dependency on client-go.
type API struct {
	URL, Token string
	Client     *http.Client
}

// InCluster returns the API server of the pod in which this process runs.
func InCluster() (*API, error) {
	const account = "/var/run/secrets/kubernetes.io/serviceaccount/"
	token, tokenErr := os.ReadFile(account + "token")
	ca, caErr := os.ReadFile(account + "ca.crt")
	if err := cmp.Or(tokenErr, caErr); err != nil {
		return nil, fmt.Errorf("this command must run in a pod with a service account: %w", err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	address := net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"))
	client := &http.Client{Transport: transport, Timeout: time.Minute}
	return &API{URL: "https://" + address, Token: string(token), Client: client}, nil
}

// object has the fields that the checks read, of any kind of resource or list.
type object struct {
	Metadata struct {
		Name   string
		Labels map[string]string
	}
	Spec struct {
		NodeName   string
		CSI        struct{ Driver string }
		Selector   struct{ MatchLabels map[string]string }
		Template   *object
		Containers []container
	}
	Status struct {
		ReadyReplicas int
		Conditions    []condition
	}
	Items []object
}

type condition struct{ Type, Status string }

type container struct {
	Image         string
	Command, Args []string
	Env           []struct{ Name, Value string }
}

// container returns the first container of a workload, if its pods have the given label "app".
func (o *object) container(app string) container {
	if o.Spec.Selector.MatchLabels["app"] != app {
		return container{}
	}
	return o.Spec.Template.Spec.Containers[0]
}

func (c container) script() string {
	if len(c.Command) == 0 {
		return ""
	}
	return strings.TrimSpace(c.Command[len(c.Command)-1])
}

// get returns an empty object if the resource does not exist.
func (a *API) get(ctx context.Context, path string) (object, error) {
	return a.request(ctx, http.MethodGet, path, nil, http.StatusNotFound)
}

// createSecret generates a value. The API server refuses to replace an existing Secret.
func (a *API) createSecret(ctx context.Context, namespace, name, key string) (created bool, _ error) {
	body, err := json.Marshal(map[string]map[string]string{
		"metadata":   {"name": name},
		"stringData": {key: rand.Text() + rand.Text()},
	})
	if err != nil {
		return false, err
	}
	secret, err := a.request(ctx, http.MethodPost, "/api/v1/namespaces/"+namespace+"/secrets", body,
		http.StatusConflict)
	return secret.Metadata.Name != "", err
}

// MarkCreated creates the ConfigMap that forbids the chart's nodes to create a second cluster.
// Like the Secrets, it belongs to no release, and so outlasts an uninstallation.
func (a *API) MarkCreated(ctx context.Context, namespace string) error {
	const body = `{"metadata": {"name": "clade-created"},
		"data": {"created": "While this ConfigMap exists, blank machines create no new cluster."}}`
	_, err := a.request(ctx, http.MethodPost, "/api/v1/namespaces/"+namespace+"/configmaps", []byte(body),
		http.StatusConflict)
	return err
}

// request returns an empty object for the HTTP status that is tolerated.
func (a *API) request(ctx context.Context, method, path string, body []byte, tolerated int) (o object, _ error) {
	request, err := http.NewRequestWithContext(ctx, method, a.URL+path, bytes.NewReader(body))
	if err != nil {
		return o, err
	}
	request.Header.Set("Authorization", "Bearer "+a.Token)
	request.Header.Set("Content-Type", "application/json")
	response, err := a.Client.Do(request)
	if err != nil {
		return o, err
	}
	defer response.Body.Close() //nolint:errcheck // only read
	answer, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode == tolerated {
		return o, err
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		return o, fmt.Errorf("%s %s: %s: %s", method, path, response.Status, answer)
	}
	err = json.Unmarshal(answer, &o)
	return o, err
}
