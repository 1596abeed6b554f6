package cli

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/host/config"
)

// parameter is the definition of a shovel or a federation upstream.
type parameter map[string]json.RawMessage

// nameKey matches the keys whose values are text even if they look like numbers.
var nameKey = regexp.MustCompile(`(^|-)(exchange|queue|key|tag|name|cursor)$`)

// parseParameter parses KEY=VALUE arguments, whose values are JSON or text. Its errors quote no
// value, which could be a URI with a password.
func parseParameter(settings []string, uriFlags string) (parameter, error) {
	p := parameter{}
	for i, setting := range settings {
		switch key, word, ok := strings.Cut(setting, "="); {
		case !ok || strings.HasSuffix(key, "uri") || strings.Contains(key, ":"):
			return nil, usageErrorf("setting %d: write KEY=VALUE, and give the URI with %s", i+1, uriFlags)
		case p[key] != nil:
			return nil, usageErrorf("the key %q is given twice", key)
		case !nameKey.MatchString(key) && json.Valid([]byte(word)):
			p[key] = json.RawMessage(word)
		default:
			p[key], _ = json.Marshal(word)
		}
	}
	return p, nil
}

// setURIs sets a key from the flags --KEY and --KEY-file, if either is given.
func (p parameter) setURIs(std Streams, key string, uris []string, file string) (err error) {
	var line string
	if file == "-" {
		line, err = config.ParseSecret(std.In)
	} else if file != "" {
		line, err = config.ReadSecret(file)
	}
	switch uris = append(uris, strings.Fields(line)...); {
	case err != nil:
		return usageErrorf("--%s-file: %w", key, err)
	case slices.Contains(uris, "") || file != "" && len(uris) == 0:
		return usageErrorf("--%s: the URI is empty", key)
	case len(uris) == 1:
		p[key], err = json.Marshal(uris[0])
	case len(uris) > 1:
		p[key], err = json.Marshal(uris)
	}
	return err
}
