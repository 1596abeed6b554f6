package parameters

import (
	"cmp"
	"encoding/json"
	"net/url"
	"strings"
)

// parseShovel returns the distinct ties of a shovel's local ends, and ignores what is malformed.
// Apply calls it, so its results may change only with a feature level. It therefore avoids
// url.Parse, whose checks differ between Go releases.
func parseShovel(definition string) []Tie {
	return parse(definition, "/", end{Source, "src-"}, end{Destination, "dest-"})
}

// parseUpstream is Parse for a federation upstream. A URI without a vhost names the upstream's own,
// which needs no tie.
func parseUpstream(definition string) []Tie { return parse(definition, "", end{Source, ""}) }

type end struct {
	role   Role
	prefix string // of its keys
}

func parse(definition, defaultVhost string, ends ...end) (ties []Tie) {
	var fields map[string]json.RawMessage
	if json.Unmarshal([]byte(definition), &fields) != nil {
		return nil
	}
	seen := map[Tie]bool{}
	add := func(role Role, escaped string) {
		name, _ := url.PathUnescape(escaped)
		if t := (Tie{Role: role, Name: strings.Clone(name)}); name != "" && !seen[t] {
			ties, seen[t] = append(ties, t), true
		}
	}
	for _, e := range ends {
		protocol := strings.ToLower(strings.Join(texts(fields[e.prefix+"protocol"]), ""))
		for _, uri := range texts(fields[e.prefix+"uri"]) {
			login, host, path := split(uri)
			if host != "" && protocol != "local" {
				continue
			}
			add(e.role, cmp.Or(path, defaultVhost))
			if !strings.Contains(login, ":") {
				add(Login, login)
			}
		}
	}
	return ties
}

// texts decodes a string or a list of strings.
func texts(value json.RawMessage) []string {
	list := make([]string, 1)
	if json.Unmarshal(value, &list[0]) != nil && json.Unmarshal(value, &list) != nil {
		return nil
	}
	return list
}

// split returns the escaped parts of SCHEME://LOGIN@HOST/PATH?QUERY.
func split(uri string) (login, host, path string) {
	_, rest, _ := strings.Cut(strings.TrimSpace(uri), "://")
	if end := strings.IndexAny(rest, "?#"); end >= 0 {
		rest = rest[:end]
	}
	host, path, _ = strings.Cut(rest, "/")
	if before, after, ok := strings.CutLast(host, "@"); ok {
		login, host = before, after
	}
	return login, host, path
}
