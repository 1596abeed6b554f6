package arguments

import (
	"strconv"
	"strings"

	"github.com/agnivade/levenshtein"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// The functions in this file return a remedy to append to a refusal, or "".

// suggestName names the known name that is nearest to given, within two edits.
func suggestName(given string, known ...string) (remedy string) {
	if len(given) > command.MaxNameBytes {
		return ""
	}
	given = strings.TrimPrefix(strings.ReplaceAll(strings.ToLower(given), "_", "-"), "x-")
	best := 3
	for _, name := range known {
		if edits := levenshtein.ComputeDistance(given, strings.TrimPrefix(name, "x-")); edits < best {
			remedy, best = "; did you mean "+name+"?", edits
		}
	}
	return remedy
}

func suggestPolicyKey(given string) string {
	names := make([]string, len(policyKeys))
	for i := range policyKeys {
		names[i] = policyKeys[i].name
	}
	return suggestName(given, names...)
}

// suggestUnquoting applies to a string that would be a valid number or boolean for the key.
func (k *policyKey) suggestUnquoting(f *table.Field) string {
	text := string(f.Value)
	n, err := strconv.ParseInt(text, 10, 64)
	number, _ := table.Parse(table.AppendLong(nil, f.Name, n), nil)
	if f.Tag == 'S' && (err == nil && k.valid(&number[0]) ||
		(text == "true" || text == "false") && k.valid(&table.Field{Tag: 't'})) {
		return "; remove the quotes around " + text
	}
	return ""
}
