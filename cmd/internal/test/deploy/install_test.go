//go:build kubernetes && linux

package deploy

import (
	"fmt"
	"net/http"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// The API server admits the pods, and an upgrade with the same values changes no Secret or pod.
func TestInstallAndUpgrade(t *testing.T) {
	t.Parallel()
	defineServiceMonitor(t)
	for i, c := range []struct {
		release  string
		replicas int
		flags    []string
	}{
		{"warren", 3, nil},
		{"123", 5, []string{"--values", "testdata/production.yaml"}},
		{"1.long-" + strings.Repeat("r", 46), 1, []string{"--values", "testdata/unusual.yaml"}},
	} {
		r := newRelease(t, c.release, fmt.Sprint(1000+i))
		r.helm(c.flags...)
		eventually(t, func() error {
			if n := len(r.pods()); n != c.replicas {
				return fmt.Errorf("release %s has %d pods; events: %s", c.release, n, r.warnings())
			}
			return nil
		})
		for _, p := range r.pods() {
			token := slices.ContainsFunc(p.Spec.Volumes, func(v metadata) bool { return strings.HasPrefix(v.Name, "kube-api-access") })
			if token || p.Spec.EnableServiceLinks {
				t.Errorf("%s has a service account token or service links", p.Metadata.Name)
			}
		}
		secrets, revision := r.secrets(), r.statefulSet(r.fullName()).Status.UpdateRevision
		r.helm(c.flags...)
		if !reflect.DeepEqual(r.secrets(), secrets) || r.statefulSet(r.fullName()).Status.UpdateRevision != revision {
			t.Errorf("upgrading the release %s changed its Secrets or its pods", c.release)
		}
	}
}

func TestGeneratedSecretsOutliveTheRelease(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "adopt")
	r.helm(quick...)
	secrets := r.secrets()
	run(t, "helm", "uninstall", r.name, "--namespace", r.ns)
	r.helm(quick...)
	r.helm(append(quick, "--set", "auth.existingSecret=warren-auth,clusterTLS.existingGossipSecret=warren-gossip")...)
	if len(secrets) != 2 || !reflect.DeepEqual(r.secrets(), secrets) {
		t.Error("reinstalling, or naming the Secrets as existing ones, changed or deleted them")
	}
}

// defineServiceMonitor adds the Prometheus Operator's kind, without its schema.
func defineServiceMonitor(t *testing.T) {
	check(t, request(http.MethodPost, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", object{
		"metadata": object{"name": "servicemonitors.monitoring.coreos.com"},
		"spec": object{"group": "monitoring.coreos.com", "scope": "Namespaced",
			"names": object{"plural": "servicemonitors", "kind": "ServiceMonitor"},
			"versions": []object{{"name": "v1", "served": true, "storage": true, "schema": object{
				"openAPIV3Schema": object{"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}}},
	}, nil))
	eventually(t, func() error {
		return request(http.MethodGet, "/apis/monitoring.coreos.com/v1/servicemonitors", nil, nil)
	})
}

// GitOps tools apply the output of helm template, which cannot look up generated Secrets.
func TestApplyingTemplatesKeepsCredentials(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "gitops")
	render := func(flags ...string) string {
		out, err := template(append(flags, "--skip-tests", "--namespace", r.ns)...)
		check(t, err)
		return out
	}
	existing := []string{"--values", "testdata/existing.yaml"}
	if first := render(existing...); render(existing...) != first {
		t.Error("the output varies although all Secrets exist")
	}

	apply := func() error {
		cmd := exec.Command("kubectl", "apply", "--filename", "-")
		cmd.Stdin = strings.NewReader(render())
		_, err := output(cmd)
		return err
	}
	check(t, apply())
	secrets := r.secrets()
	wantError(t, apply(), "immutable")
	if !reflect.DeepEqual(r.secrets(), secrets) {
		t.Error("the second application changed the Secrets")
	}
}

func TestNetworkPolicyClosesNodePorts(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "policy")
	r.helm(quick...)
	var policy struct {
		Spec struct {
			Ingress []struct {
				From []struct {
					PodSelector struct{ MatchLabels map[string]string }
				}
				Ports []struct{ Port int }
			}
		}
	}
	check(t, request(http.MethodGet, "/apis/networking.k8s.io/v1/namespaces/policy/networkpolicies/warren", nil, &policy))
	const want = "[{[{{map[app.kubernetes.io/component:node app.kubernetes.io/instance:warren " +
		"app.kubernetes.io/name:warren]}}] []} {[] [{5672} {15672} {5670} {15692}]}]"
	if got := fmt.Sprint(policy.Spec.Ingress); got != want {
		t.Errorf("the rules are %s, want all ports for the nodes and only the ports for clients and metrics for others", got)
	}
}

func TestServicePublishesChosenPorts(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "ports")
	r.helm(append(valuesFile(t, `{service: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [amqp]},
  ldap: {existingSecret: directory}, settings: {token: a}}`), quick...)...)
	for name, want := range map[string]string{"warren": "{Local [{5672}]}", "warren-headless": "{15672}"} {
		var service struct {
			Spec struct {
				ExternalTrafficPolicy string
				Ports                 []struct{ Port int }
			}
		}
		check(t, request(http.MethodGet, "/api/v1/namespaces/ports/services/"+name, nil, &service))
		if got := fmt.Sprint(service.Spec); !strings.Contains(got, want) {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
}
