package spec

import (
	"encoding/json"
	"net/url"
	"regexp"
	"strings"
)

// hidden replaces a password.
const hidden = "********"

// secretName matches the URI parameters, known or not, whose values are hidden.
var secretName = regexp.MustCompile(`(?i)pass|pwd|secret|token`)

// missingAt matches a URI in which the password runs into the host.
var missingAt = regexp.MustCompile(`^([^/]*://[^/?:@\[]+:)[^/?@]+(:\d+)`)

// Redact returns a definition with every password replaced. A value that is not a JSON object
// becomes null.
func Redact(value string) string {
	f, err := readFields(value)
	if err != nil {
		return "null"
	}
	f.replaceURIs(func(_, uri string) string { return redactURI(uri) })
	return f.encode()
}

// KeepPasswords returns value with the passwords that Redact hid restored from the stored
// definition. A URI and its protocol must be otherwise unchanged, so that a password is never sent
// to another host.
func KeepPasswords(value, stored string) string {
	f, err := readFields(value)
	old, oldErr := readFields(stored)
	if err != nil || oldErr != nil {
		return value
	}
	type redacted struct {
		side, uri string
		local     bool
	}
	originals := map[redacted]string{}
	old.replaceURIs(func(side, uri string) string {
		originals[redacted{side, redactURI(uri), old.isLocal(side)}] = uri
		return uri
	})
	restored := f.replaceURIs(func(side, uri string) string {
		if original, ok := originals[redacted{side, uri, f.isLocal(side)}]; ok {
			return original
		}
		return uri
	})
	if !restored {
		return value
	}
	return f.encode()
}

// isLocal reports whether a side has the protocol that ignores the URIs' hosts.
func (f *fields) isLocal(side string) bool {
	protocol, _ := f.values[side+"protocol"].(string)
	return strings.EqualFold(protocol, "local")
}

// replaceURIs replaces each URI of a shovel or an upstream, and reports whether one differs. A side is
// the prefix of the URI's key.
func (f *fields) replaceURIs(replace func(side, uri string) string) (changed bool) {
	var visit func(side string, v any) any
	visit = func(side string, v any) any {
		switch v := v.(type) {
		case string:
			s := replace(side, v)
			changed = changed || s != v
			return s
		case []any:
			for i := range v {
				v[i] = visit(side, v[i])
			}
		}
		return v
	}
	for _, side := range []string{"src-", "dest-", ""} {
		if v, ok := f.values[side+"uri"]; ok {
			f.values[side+"uri"] = visit(side, v)
		}
	}
	return changed
}

// encode returns the object as compact JSON with sorted keys.
func (f *fields) encode() string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(f.values) // decoded values always encode
	return strings.TrimSuffix(b.String(), "\n")
}

// splitPassword finds the password of a URI, which need not be valid.
func splitPassword(uri string) (before, password, after string, found bool) {
	start, end := 0, strings.LastIndexByte(uri, '@')
	if i := strings.IndexByte(uri, ':'); i >= 0 && strings.HasPrefix(uri[i:], "://") {
		start = i + len("://")
	}
	if end < start {
		return uri, "", "", false
	}
	user, password, found := strings.Cut(uri[start:end], ":")
	return uri[:start] + user + ":", password, uri[end:], found
}

// redactURI hides the password of the user and that of the key file.
func redactURI(uri string) string {
	if before, _, after, found := splitPassword(uri); found {
		uri = before + hidden + after
	} else {
		uri = missingAt.ReplaceAllString(uri, "${1}"+hidden+"$2")
	}
	base, query, found := strings.Cut(uri, "?")
	if !found {
		return uri
	}
	parameters := strings.Split(query, "&")
	for i, p := range parameters {
		escaped, _, hasValue := strings.Cut(p, "=")
		if name, _ := url.QueryUnescape(escaped); hasValue && secretName.MatchString(name) {
			parameters[i] = escaped + "=" + hidden
		}
	}
	return base + "?" + strings.Join(parameters, "&")
}
