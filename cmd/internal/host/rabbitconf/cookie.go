package rabbitconf

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
)

// setCookie matches the Erlang argument that gives the cookie, which may be in quotes.
var setCookie = regexp.MustCompile(`(?:^|\s)-setcookie\s+(?:'([^']*)'|"([^"]*)"|(\S+))`)

// Cookie returns the secret that the nodes of a cluster share. No error contains it.
func (s Site) Cookie() (string, error) {
	if cookie := strings.TrimSpace(s.variable("ERLANG_COOKIE")); cookie != "" {
		return cookie, nil
	}
	for _, name := range erlangVariables {
		if match := setCookie.FindStringSubmatch(s.variable(name)); match != nil && match[1]+match[2]+match[3] != "" {
			return match[1] + match[2] + match[3], nil
		}
	}
	file := filepath.Join(s.env["HOME"], ".erlang.cookie")
	text, err := readText(file)
	// A node that root has started keeps root's HOME, but runs as the user rabbitmq.
	if usual := filepath.Join(s.home, ".erlang.cookie"); s.env["HOME"] == "" || err != nil && exists(usual) {
		file = usual
		text, err = readText(file)
	}
	if text = strings.TrimSpace(text); err == nil && text != "" {
		return text, nil
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("read the Erlang cookie: %w; make the file readable for the node's user", err)
	}
	return "", fmt.Errorf("a cluster needs an Erlang cookie; give all nodes the same long, random text in "+
		"RABBITMQ_ERLANG_COOKIE or in %s", file)
}
