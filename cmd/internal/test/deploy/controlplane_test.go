//go:build deploy && linux

package deploy

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

const apiServer = "https://127.0.0.1:6443"

var (
	apiToken  = rand.Text()
	apiClient = &http.Client{Timeout: patience, Transport: &http.Transport{TLSClientConfig: &tls.Config{}}}
)

// controlPlane starts etcd, the API server and the controllers on first use. They end with the PID
// namespace.
var controlPlane = sync.OnceValue(func() error {
	file := func(name string) string { return filepath.Join(scratch, name) }
	// Warren's own certificates serve for the API server too.
	if _, err := output(exec.Command(os.Getenv("WARREN_BINARY"), "tls", "init", "--dir", file("pki"), "api")); err != nil {
		return err
	}
	ca, err := os.ReadFile(file("pki/ca.pem"))
	if err != nil {
		return err
	}
	apiClient.Transport.(*http.Transport).TLSClientConfig.RootCAs = certPool(ca)
	for name, text := range map[string]string{
		"tokens": apiToken + ",admin,admin,system:masters\n",
		"kubeconfig": fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "test",
			"clusters": [{"name": "test", "cluster": {"server": %q, "certificate-authority": %q}}],
			"users": [{"name": "test", "user": {"token": %q}}],
			"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}`,
			apiServer, file("pki/ca.pem"), apiToken),
	} {
		if err := os.WriteFile(file(name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	key := file("pki/api/key.pem")
	if err := startDaemon("etcd", "--data-dir", file("etcd")); err != nil {
		return err
	}
	err = startDaemon("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1",
		"--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/16",
		"--tls-cert-file="+file("pki/api/cert.pem"), "--tls-private-key-file="+key, "--token-auth-file="+file("tokens"),
		"--service-account-issuer="+apiServer, "--service-account-key-file="+file("pki/api/cert.pem"),
		"--service-account-signing-key-file="+key, "--disable-admission-plugins=StorageObjectInUseProtection")
	if err != nil {
		return err
	}
	if err := poller.Try(func() error { return request(http.MethodGet, "/readyz", nil, nil) }); err != nil {
		return fmt.Errorf("%w\n%s\n%s", err, tail(file("etcd.log")), tail(file("kube-apiserver.log")))
	}
	return startDaemon("kube-controller-manager", "--kubeconfig="+file("kubeconfig"), "--leader-elect=false",
		"--secure-port=0", "--controllers=statefulset,job,serviceaccount,disruption")
})

func startDaemon(program string, args ...string) error {
	log, err := os.Create(filepath.Join(scratch, program+".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = log, log
	return cmd.Start()
}

// object is a JSON object for a request.
type object = map[string]any

// request calls the API server. body and result may be nil.
func request(method, path string, body object, result any) error {
	var payload []byte
	if body != nil {
		payload, _ = json.Marshal(body)
	}
	r, err := http.NewRequest(method, apiServer+path, bytes.NewReader(payload))
	if err != nil {
		return err
	}
	r.Header.Set("Authorization", "Bearer "+apiToken)
	r.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := apiClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case response.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	case result == nil:
		return nil
	}
	return json.Unmarshal(text, result)
}

// A release is an installation of the chart in a namespace of its own, which enforces the
// restricted Pod Security Standard.
type release struct {
	t               *testing.T
	name, namespace string
}

func newRelease(t *testing.T, name, namespace string) release {
	t.Helper()
	check(t, controlPlane())
	check(t, request(http.MethodPost, "/api/v1/namespaces", object{"metadata": object{"name": namespace,
		"labels": object{"pod-security.kubernetes.io/enforce": "restricted"}}}, nil))
	return release{t, name, namespace}
}

func (r release) path(resource string) string {
	return "/api/v1/namespaces/" + r.namespace + "/" + resource
}

func (r release) get(resource string, result any) {
	r.t.Helper()
	check(r.t, request(http.MethodGet, r.path(resource), nil, result))
}

// tryHelm installs or upgrades the release.
func (r release) tryHelm(flags ...string) error {
	_, err := output(exec.Command("helm", append([]string{"upgrade", "--install", "--reset-values", r.name, chart,
		"--namespace", r.namespace}, flags...)...))
	return err
}

func (r release) helm(flags ...string) {
	r.t.Helper()
	check(r.t, r.tryHelm(flags...))
}

func (r release) pods() []pod {
	r.t.Helper()
	var list struct{ Items []pod }
	r.get("pods", &list)
	return list.Items
}

// secrets returns the data of the namespace's Secrets by name, without Helm's own.
func (r release) secrets() map[string]map[string][]byte {
	r.t.Helper()
	var list struct {
		Items []struct {
			Metadata metadata
			Data     map[string][]byte
		}
	}
	r.get("secrets", &list)
	secrets := map[string]map[string][]byte{}
	for _, s := range list.Items {
		if !strings.HasPrefix(s.Metadata.Name, "sh.helm.") {
			secrets[s.Metadata.Name] = s.Data
		}
	}
	return secrets
}

func (r release) createSecret(name string, data map[string][]byte) {
	r.t.Helper()
	check(r.t, request(http.MethodPost, r.path("secrets"), object{"metadata": object{"name": name}, "data": data}, nil))
}

// statefulSet is the part of a StatefulSet that the tests read.
type statefulSet struct {
	Metadata metadata
	Spec     struct{ Replicas int }
	Status   struct {
		ObservedGeneration, Replicas, ReadyReplicas, UpdatedReplicas int
		UpdateRevision                                               string
	}
}

// statefulSet returns the release's StatefulSet, once the controller has seen its last change.
func (r release) statefulSet() statefulSet {
	r.t.Helper()
	var list struct{ Items []statefulSet }
	eventually(r.t, func() error {
		check(r.t, request(http.MethodGet, "/apis/apps/v1/namespaces/"+r.namespace+"/statefulsets", nil, &list))
		if len(list.Items) != 1 || list.Items[0].Status.ObservedGeneration != list.Items[0].Metadata.Generation {
			return fmt.Errorf("the controller has not processed %+v; events: %s", list.Items, r.warnings())
		}
		return nil
	})
	return list.Items[0]
}

// warnings returns the namespace's warning events, which explain why a pod was not created.
func (r release) warnings() string {
	var list struct{ Items []struct{ Message string } }
	r.get("events?fieldSelector=type=Warning", &list)
	return fmt.Sprint(list.Items)
}

func (r release) deleteClaims(names ...string) {
	r.t.Helper()
	for _, name := range names {
		check(r.t, request(http.MethodDelete, r.path("persistentvolumeclaims/"+name), nil, nil))
	}
}
