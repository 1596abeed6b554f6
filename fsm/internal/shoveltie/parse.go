package shoveltie

import (
	"cmp"
	"encoding/json"
	"net/url"
	"strings"
)

// Parse returns the distinct ties of a shovel's local ends, and ignores what is malformed. Apply calls
// it, so its results may change only with a feature level. It therefore avoids url.Parse, whose checks
// differ between Go releases.
func Parse(definition string) (ties []Tie) {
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
	addEnd := func(role Role, side string) {
		protocol := strings.ToLower(strings.Join(texts(fields[side+"-protocol"]), ""))
		for _, uri := range texts(fields[side+"-uri"]) {
			login, host, path := split(uri)
			if host != "" && protocol != "local" {
				continue
			}
			add(role, cmp.Or(path, "/"))
			if !strings.Contains(login, ":") {
				add(Login, login)
			}
		}
	}
	addEnd(Source, "src")
	addEnd(Destination, "dest")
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
	if at := strings.LastIndexByte(host, '@'); at >= 0 {
		login, host = host[:at], host[at+1:]
	}
	return login, host, path
}
