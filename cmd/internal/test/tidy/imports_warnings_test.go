package tidy

// The command line, imports and the management API share their warnings about declarations.
func init() {
	for importer, imports := range map[string][]string{
		"broker/diagnosis":            {"fsm", "github.com/agnivade/levenshtein"},
		"broker/internal/definitions": {"broker/diagnosis"},
		"broker/management":           {"broker/diagnosis"},
	} {
		allowedImports[importer] = append(allowedImports[importer], imports...)
	}
}
