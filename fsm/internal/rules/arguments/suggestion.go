package arguments

import (
	"cmp"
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

// suggestValue says what to write for a queue argument that its validator has refused, where
// RabbitMQ's reason does not.
func suggestValue(f *table.Field, all []table.Field) string {
	n, isInteger := f.Integer()
	switch {
	case isInteger && f.Name == "x-max-priority" && n > 255:
		return "; the maximum is 255"
	case isInteger && f.Name == "x-queue-version" && n >= 0:
		return "; use 1 or 2"
	case f.Tag != 'S':
		return ""
	case f.Name == "x-queue-type":
		return cmp.Or(suggestName(string(f.Value), choices[f.Name]...), suggestChoices(choices[f.Name]))
	case choices[f.Name] != nil:
		return suggestChoices(choices[f.Name])
	case f.Name == "x-max-age":
		return "; use a number and one of Y, M, D, h, m and s"
	case f.Name == "x-dead-letter-routing-key" && table.Find(all, "x-dead-letter-exchange") == nil:
		return "; set x-dead-letter-exchange too"
	}
	return ""
}

func suggestChoices(values []string) string {
	last := len(values) - 1
	return "; use " + strings.Join(values[:last], ", ") + " or " + values[last]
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
