package config

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// A mistake in quoting or spacing can turn a password into a key, an argument or a part of another
// setting's value, all of which errors would otherwise quote.

var (
	plainName          = regexp.MustCompile(`^[\w.-]*`)
	passwordAssignment = regexp.MustCompile(`(?i)((default|bind)[-_]pas+word|oauth[-_]client[-_]secret|auth.http.\w+.url)\s*[=:]`)
	passwordMention    = regexp.MustCompile(`(?i)pas+w|client-secret|auth.?http`)
	strayArgument      = regexp.MustCompile(`(?s)^(?:unexpected argument|unknown flag) (.*?)(, did you mean .*)?$`)
)

var errStrayPassword = errors.New("has the password setting or a secret URL in its value; give it a value, and set the other one separately")

// swallowsPassword reports whether the value of another setting includes the password setting,
// or a URL of the authentication service.
func swallowsPassword(f *kong.Flag, value string) bool {
	return !strings.HasSuffix(f.Name, "-password") && passwordAssignment.MatchString(value)
}

// isQuotable reports whether a message may quote a key of the settings file. A key without a value,
// or with punctuation, may hold a part of a password.
func isQuotable(key string, v fileValue) bool {
	return v.kind != null && plainName.FindString(key) == key
}

// WithoutPassword returns the error from parsing the arguments that follow serve. If they mention a
// password or the authentication service, it identifies a stray argument by its position and not by
// its text.
func WithoutPassword(err error, args []string) error {
	m := strayArgument.FindStringSubmatch(err.Error())
	if m == nil || !slices.ContainsFunc(args, passwordMention.MatchString) {
		return err
	}
	at := slices.Index(args, m[1])
	if at < 0 {
		at = slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, m[1]) })
	}
	which := "an argument"
	if at >= 0 {
		which = fmt.Sprintf("argument %d", at+1)
	}
	remedy := m[2]
	if remedy == "" {
		remedy = "; write --name=value, and put a value with spaces in quotes"
	}
	return fmt.Errorf("%s after serve is not a known flag (not shown, as it may hold a password)%s", which, remedy)
}
