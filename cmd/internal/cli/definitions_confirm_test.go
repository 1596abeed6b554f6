package cli

import (
	"os"
	"path/filepath"
	"strings"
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
