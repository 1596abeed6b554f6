package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
)

var hyphens = strings.NewReplacer("_", "-", " ", "-")

// Misspelled returns the known name that name most likely misspells, or "" if name is known or
// resembles none. Letter case, the kind of separator and the prefix x- count as no difference.
func Misspelled(name string, known []string) (intended string) {
	const longestName = 64
	if len(name) > longestName || slices.Contains(known, name) {
		return ""
	}
	plain := func(text string) string {
		text = hyphens.Replace(strings.ToLower(strings.TrimSpace(text)))
		return strings.TrimPrefix(text, "x-")
	}
	given, best := plain(name), longestName
	for _, candidate := range known {
		want := plain(candidate)
		allowed := min(len(want)/3, 2) // edits
		if slices.Equal(slices.Sorted(slices.Values([]byte(given))), slices.Sorted(slices.Values([]byte(want)))) {
			allowed = 2 // two swapped letters
		}
		if distance := levenshtein.ComputeDistance(given, want); distance <= allowed && distance < best {
			intended, best = candidate, distance
		}
	}
	return intended
}

var userTags = []string{"administrator", "monitoring", "policymaker", "management", "impersonator"}

// TagWarnings returns one sentence for each tag of a user that grants nothing, but resembles one that
// does. Other tags may be meant for other tools.
func TagWarnings(tags []string) (warnings []string) {
	for _, tag := range tags {
		intended := Misspelled(tag, userTags)
		for _, known := range userTags {
			if len(tag) >= len("admin") && tag != known && strings.HasPrefix(known, strings.ToLower(tag)) {
				intended = known
			}
		}
		if intended != "" {
			warnings = append(warnings, fmt.Sprintf("the tag %q grants no rights; did you mean %s?", tag, intended))
		}
	}
	return warnings
}
