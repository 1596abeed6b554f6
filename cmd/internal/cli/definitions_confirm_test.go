package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

func writePolicies(t *testing.T, policies ...string) (file string) {
	file = filepath.Join(t.TempDir(), "definitions.json")
	must(t, os.WriteFile(file, []byte(`{"policies": [`+strings.Join(policies, ",")+`]}`), 0o600))
	return file
}

const capAtOne = `{"vhost": "/", "name": "cap", "pattern": ".*", "definition": {"max-length": 1}}`

func TestImportAsksBeforeItEvictsMessages(t *testing.T) {
	nodeWithQueue(t)
	warren(t, "a\nb\nc\n", "publish", "", "q")
	file := writePolicies(t, capAtOne)
	const loss = `this moves 2 messages from queue "q" to the trash`
	expectOutput(t, "definitions import --dry-run "+file, 0, loss)
	if out := expectOutput(t, "definitions import "+file, 2, "--yes"); !strings.Contains(out, loss) {
		t.Errorf("got %q, want the loss", out)
	}
	expectOutput(t, "list policies --json", 0, "[]")
	expectOutput(t, "definitions import --yes "+file, 0, loss)
	expectOutput(t, "definitions import "+file, 0, "nothing was changed")
}

func TestImportSetsOperatorPoliciesLast(t *testing.T) {
	nodeWithQueue(t)
	warren(t, "a\nb\nc\n", "publish", "", "q")
	warren(t, `{"parameters": [{"vhost": "/", "component": "operator_policy", "name": "cap",
		"value": {"pattern": ".*", "definition": {"max-length": 1}}}],
		"policies": [{"vhost": "/", "name": "keep", "pattern": "q", "definition": {"overflow": "reject-publish"}}]}`,
		"definitions", "import", "-")
	expectOutput(t, "list policies --operator", 0, "cap")
	expectOutput(t, "purge q", 0, "purged 3 messages")
}

func TestImportEvictsNothingThatALaterPolicyKeeps(t *testing.T) {
	for name, keeper := range map[string]string{
		"by priority": `"name": "large", "priority": "5"`,
		"by name":     `"name": "big"`,
	} {
		t.Run(name, func(t *testing.T) {
			nodeWithQueue(t)
			warren(t, "a\nb\nc\n", "publish", "", "q")
			file := writePolicies(t, capAtOne, `{"vhost": "/", `+keeper+`, "pattern": "^q$", "definition": {"max-length": 9}}`)
			expectOutput(t, "definitions import "+file, 0, "imported")
			expectOutput(t, "purge q", 0, "purged 3 messages")
		})
	}
}

func limitPolicy(name, pattern string, priority, limit int) string {
	return fmt.Sprintf(`{"vhost": "/", "name": %q, "pattern": %q, "priority": %d, "definition": {"max-length": %d}}`,
		name, pattern, priority, limit)
}

// With one policy at a time, each of these edits would give the queue q the limit of cap in between.
var policyEdits = map[string][]string{
	"the fallback is raised":   {limitPolicy("own", "^other", 9, 9), limitPolicy("cap", ".*", 0, 9)},
	"a new policy takes over":  {limitPolicy("own", "^other", 9, 9), limitPolicy("new", "^q", 5, 9)},
	"two policies swap queues": {limitPolicy("own", "^other", 9, 9), limitPolicy("others", "^q", 8, 9)},
	"only priorities change":   {limitPolicy("own", "^q", -1, 9), limitPolicy("cap", ".*", -2, 1)},
}

func preparePolicyEdits(t *testing.T) {
	file := writePolicies(t, capAtOne, limitPolicy("own", "^q", 9, 9), limitPolicy("others", "^other", 8, 9))
	expectOutput(t, "definitions import "+file, 0, "imported")
	warren(t, "a\nb\nc\n", "publish", "", "q")
}

func TestImportGivesAQueueOnlyItsFinalLimit(t *testing.T) {
	for name, edits := range policyEdits {
		t.Run(name, func(t *testing.T) {
			nodeWithQueue(t)
			preparePolicyEdits(t)
			expectOutput(t, "definitions import "+writePolicies(t, edits...), 0, "imported")
			warren(t, "d\n", "publish", "", "q")
			expectOutput(t, "purge q", 0, "purged 4 messages")
			expectOutput(t, "definitions import "+writePolicies(t, edits...), 0, "nothing was changed")
		})
	}
}

func TestImportAtALowerLevelRefusesANeedlessEviction(t *testing.T) {
	nodeWithQueue(t, "--max-feature-level", "28")
	preparePolicyEdits(t)
	for _, edits := range policyEdits {
		expectOutput(t, "definitions import --yes "+writePolicies(t, edits...), 1, `would remove messages from queue "q" in between`)
	}
	expectOutput(t, "purge q --yes", 0, "purged 3 messages")
	expectOutput(t, "definitions import "+writePolicies(t, policyEdits["two policies swap queues"]...), 0, "imported")
}

func TestImportAsksBeforeItShortensTheTrash(t *testing.T) {
	nodeWithQueue(t)
	warren(t, "a\nb\n", "publish", "", "q")
	warren(t, "", "purge", "q")
	warren(t, "a\nb\nc\nd\n", "publish", "", "q")
	withTrash := func(ms int, policies string) string {
		file := filepath.Join(t.TempDir(), "definitions.json")
		must(t, os.WriteFile(file, fmt.Appendf(nil, `{"vhosts": [{"name": "/", "trash_ms": %d}], "policies": [%s]}`, ms, policies), 0o600))
		return "definitions import " + file
	}
	expectOutput(t, withTrash(0, ""), 2, `this deletes 2 messages from the trash of virtual host "/" for good`)
	expectOutput(t, withTrash(0, capAtOne), 2, `this deletes 3 messages from queue "q" for good, because the trash of the virtual host is off`)
	expectOutput(t, withTrash(3_600_000, ""), 0, "imported")
}

func TestImportRefusesMorePoliciesThanOneCommandHolds(t *testing.T) {
	nodeWithQueue(t)
	var policies []string
	for n := range 600 {
		policies = append(policies, fmt.Sprintf(`{"vhost": "/", "name": "p%d", "pattern": "^none", "definition": {"ha-params": [%q]}}`,
			n, strings.Repeat("x", 15_000)))
	}
	file := writePolicies(t, policies...)
	expectOutput(t, "definitions import "+file, 1, "at most 8 MiB; import them in parts")
	expectOutput(t, "list policies --json", 0, "[]")
}

func TestImportAsksIfTheLeaderPredictsNoLosses(t *testing.T) {
	for section, status := range map[string]int{"policies": 2, "parameters": 2, "queues": 0} {
		var imports atomic.Int32
		leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost && !strings.Contains(r.URL.RawQuery, "dry") {
				imports.Add(1)
			}
			fmt.Fprintf(w, `{"counts": {%q: {"updated": 1}}}`, section)
		}))
		want := map[int]string{0: "imported", 2: "does not predict lost messages"}[status]
		expectOutput(t, "definitions import --http "+leader.Listener.Addr().String()+" "+writePolicies(t, capAtOne), status, want)
		if status != 0 {
			expectOutput(t, "definitions import --dry-run --http "+leader.Listener.Addr().String()+" "+writePolicies(t, capAtOne), 0, want)
		}
		leader.Close()
		if imported := imports.Load() > 0; imported != (status == 0) {
			t.Errorf("%s: imported is %v with status %d", section, imported, status)
		}
	}
}
