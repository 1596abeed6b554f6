//go:build deploy && linux

package deploy

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestLint(t *testing.T) {
	files, err := filepath.Glob("testdata/*.yaml")
	check(t, err)
	for _, file := range append(files, chart+"/values.yaml") {
		run(t, "helm", "lint", "--strict", chart, "--values", file)
	}
}

func TestInvalidValuesAreExplained(t *testing.T) {
	for values, want := range map[string]string{
		`replicas: 3`:                                                    "replicas",
		`archive: {to: "s3://a"}`:                                        "archive.encryptTo",
		`replicaCount: 0`:                                                "replicaCount",
		`auth: {password: 0123}`:                                         "auth.password was read as a number",
		`image: {tag: 1.10}`:                                             "image.tag was read as a number",
		`auth: {password: "a\nb"}`:                                       "one line",
		`auth: {password: a, existingSecret: b}`:                         "only one of auth.password",
		`definitions: {inline: "{}", existingSecret: b}`:                 "only one of definitions.inline",
		`tls: {required: true}`:                                          "need tls.enabled",
		`tls: {caConfigMap: trust}`:                                      "tls.caConfigMap needs",
		`settings: {Bootstrap_Expect: 1}`:                                "use the value replicaCount",
		`settings: {status-acess: login}`:                                "settings.status-acess is not a setting",
		`settings: {mqtt-addr: ":1"}`:                                    "use the value mqtt.enabled",
		`settings: {stream-addr: ":1"}`:                                  "use the value stream.enabled",
		`settings: {stomps-addr: ":1"}`:                                  "use the value stomp.enabled",
		`settings: {cluster-secret-file: /a}`:                            "use the value clusterTLS",
		`settings: {cluster-tls: strict}`:                                "one of off, accept, prefer, require",
		`settings: {listen: "metrics=:15692"}`:                           "serves metrics on port 15692",
		`extraEnv: [{name: WARREN_METRICS_ADDR, value: ":1"}]`:           "serves metrics on port 15692",
		`settings: {amqp-addr: ":1"}`:                                    "cannot be changed",
		`resources: {limits: {memory: 512m}}`:                            "less than the 64Mi",
		`resources: {limits: {memory: 1GB}}`:                             "not a quantity",
		`recover: {claim: data-warren-0}`:                                "needs stopped=true",
		`{stopped: true, recover: {confirm: true}}`:                      "needs recover.claim",
		`persistence: {size: 50GB}`:                                      "size",
		`podLabels: {app.kubernetes.io/component: other}`:                "selects the pods",
		`service: {ports: [mqtt]}`:                                       "mqtt is not open",
		`service: {externalTrafficPolicy: Local}`:                        "needs the service.type",
		`{ldap: {existingSecret: a}, settings: {LDAP_BIND_PASSWORD: b}}`: "only one of ldap.existingSecret",
		`prometheusRule: {enabled: true}`:                                "needs serviceMonitor.enabled",
	} {
		t.Run(values, func(t *testing.T) {
			_, err := template(append(valuesFile(t, values), quick...)...)
			wantError(t, err, want)
		})
	}
}

func TestMemoryFollowsResources(t *testing.T) {
	for values, want := range map[string]string{
		`{}`:                                     "614MiB",
		`resources: {limits: {memory: 1.5Gi}}`:   "921MiB",
		`resources: {limits: {memory: 2G}}`:      "1144MiB",
		`resources: {limits: {memory: 4.0e+9}}`:  "2288MiB",
		`resources: {limits: {memory: "129e7"}}`: "738MiB",
		`{memoryPercent: 50, resources: {limits: null, requests: {memory: 512Mi}}}`: "256MiB",
		`resources: null`:            "auto",
		`settings: {memory: 700MiB}`: "700MiB",
	} {
		out, err := template(append(valuesFile(t, values), quick...)...)
		check(t, err)
		if !strings.Contains(strings.Join(strings.Fields(out), " "), fmt.Sprintf("WARREN_MEMORY value: %q", want)) {
			t.Errorf("with %s, WARREN_MEMORY is not %s", values, want)
		}
	}
}

func TestOptionalFields(t *testing.T) {
	const sleep, guard = "preStop: sleep: {seconds: 5}", "prepare-stop, --delay=5s, --max-wait=600s]"
	for _, c := range []struct {
		flags  string
		want   []string
		absent string
	}{
		{"--kube-version=1.29.9", []string{guard, "GracePeriodSeconds: 635"}, "sleep:"},
		{"--kube-version=1.30.2-eks-1 --set=quorumWaitSeconds=0", []string{sleep, "GracePeriodSeconds: 35"}, "configMap:"},
		{"--kube-version=1.29.9 --set=quorumWaitSeconds=0", []string{"GracePeriodSeconds: 30"}, "preStop"},
		{"--set=preStopSeconds=0,quorumWaitSeconds=0", []string{"GracePeriodSeconds: 30"}, "preStop"},
		// helm upgrade --reuse-values leaves values unset that the installed chart lacked.
		{"--set=preStopSeconds=null,quorumWaitSeconds=null,clusterTLS.caKey=null",
			[]string{`"ca.crt", path: cluster-ca.pem`, "--delay=0s, --max-wait=600s", "GracePeriodSeconds: 630"}, "sleep:"},
		{"--set=tls.caConfigMap=a,tls.caKey=a.pem,clusterTLS.caConfigMap=b,clusterTLS.caKey=b.pem,serviceMonitor.enabled=true",
			[]string{`ca: configMap: {name: "a", key: "a.pem"}`, "/etc/warren/tls-ca/a.pem", `"b" items: - {key: "b.pem"`}, "ca.crt"},
	} {
		out, err := template(append(strings.Fields(c.flags), "--values=testdata/existing.yaml")...)
		check(t, err)
		out = strings.Join(strings.Fields(out), " ")
		if strings.Contains(out, c.absent) || slices.ContainsFunc(c.want, func(s string) bool { return !strings.Contains(out, s) }) {
			t.Errorf("with %s, want %q and no %q: %s", c.flags, c.want, c.absent, out)
		}
	}
}

func TestArchiveValues(t *testing.T) {
	const retention = "WARREN_LOG_RETENTION_BYTES"
	for _, c := range []struct {
		values, text string
		count        int
	}{
		{`{}`, "readinessProbe: httpGet: {path: /healthz/ready, port: metrics}", 1},
		{`{}`, retention + ` value: "1024MiB"`, 1},
		{`persistence: {size: 1.5T}`, retention + ` value: "143051MiB"`, 1},
		{`settings: {LOG_RETENTION_BYTES: auto}`, retention + ` value: "auto"`, 1},
		{`extraEnv: [{name: ` + retention + `, value: auto}]`, retention, 1},
		{`settings: {log-store: bolt}`, retention, 0},
		{`archive: {to: ""}`, retention, 0},
		{`{}`, `WARREN_LOG_FORMAT, value: "json"`, 1},
		{`settings: {log-format: text}`, `WARREN_LOG_FORMAT, value: "text"`, 1},
		{`{}`, "mountPath: /tmp", 2},
		{`extraVolumeMounts: [{name: own, mountPath: /tmp/}]`, "mountPath: /tmp", 2},
	} {
		out, err := template(slices.Concat(valuesFile(t, `archive: {to: /a, noEncryption: true}`), valuesFile(t, c.values), quick)...)
		check(t, err)
		if got := strings.Count(strings.Join(strings.Fields(out), " "), c.text); got != c.count {
			t.Errorf("with %s, %q appears %d times, want %d", c.values, c.text, got, c.count)
		}
	}
}

func TestProtocolSwitches(t *testing.T) {
	for values, open := range map[string][]string{
		"mqtt=null,stomp=null,stream=null":                                           nil,
		"settings.mqtt-max-session-expiry=1h":                                        nil,
		"mqtt.enabled=true,tls.required=false":                                       {"mqtt", "mqtts"},
		"mqtt.enabled=true,tls.required=true":                                        {"mqtts"},
		"mqtt.enabled=true,tls.required=false,tls.enabled=false,tls.existingSecret=": {"mqtt"},
		"stomp.enabled=true,tls.required=false":                                      {"stomp", "stomps"},
		"stream.enabled=true,tls.required=false":                                     {"stream", "streams"},
		"stream.enabled=true,tls.required=true":                                      {"streams"},
		"stomp.enabled=true,mqtt.enabled=true,tls.required=true":                     {"mqtts", "stomps"},
	} {
		out, err := template("--values=testdata/existing.yaml", "--set", values)
		check(t, err)
		out = strings.Join(strings.Fields(out), " ")
		for name, port := range map[string]string{"mqtt": "1883", "mqtts": "8883", "stomp": "61613", "stomps": "61614",
			"stream": "5552", "streams": "5551"} {
			for _, text := range []string{"WARREN_" + strings.ToUpper(name) + `_ADDR value: ":` + port,
				name + ", containerPort: " + port, name + ", port: " + port, "{port: " + port} {
				if want := slices.Contains(open, name); strings.Contains(out, text) != want {
					t.Errorf("with %s, the presence of %q is not %v", values, text, want)
				}
			}
		}
	}
}
