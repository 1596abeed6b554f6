package ldap

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	goldap "github.com/go-ldap/ldap/v3"
	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

const (
	maxNameBytes     = 255
	maxPasswordBytes = 1024
)

// Fold returns one spelling for names that differ only in letter case, spacing or Unicode form. It
// approximates a directory's comparison, so it may restrict a login but must not identify a user.
func Fold(name string) string {
	if len(name) > maxNameBytes {
		return name
	}
	if !strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > unicode.MaxASCII }) {
		return strings.ToLower(name)
	}
	name = strings.ReplaceAll(cases.Fold().String(norm.NFKC.String(name)), "i\u0307", "i") // from İ
	return strings.Join(strings.Fields(name), " ")
}

func validName(name string) bool {
	return len(name) <= maxNameBytes && strings.TrimSpace(name) != "" && utf8.ValidString(name) &&
		!strings.ContainsFunc(name, unicode.IsControl)
}

// validPassword rules out the empty password, with which a bind is anonymous and succeeds, and NUL, at
// which a directory may cut the password.
func validPassword(password string) bool {
	return password != "" && len(password) <= maxPasswordBytes && !strings.Contains(password, "\x00")
}

// withoutDomain returns NAME for DOMAIN\NAME or NAME@DOMAIN if the domain is configured, and any
// other login name unchanged.
func (s *settings) withoutDomain(login string) string {
	domain, name, found := strings.Cut(login, `\`)
	if !found {
		name, domain, _ = strings.Cut(login, "@")
	}
	configured := slices.ContainsFunc(s.Domains, func(d string) bool { return strings.EqualFold(d, domain) })
	if !configured || !validName(name) || strings.ContainsAny(name, `\@`) {
		return login
	}
	return name
}

// bindName fills UserDN. A pattern that adds nothing leaves the domain to the directory.
func (s *settings) bindName(login string) string {
	if s.UserDN == userVariable {
		return login
	}
	return fillDN(s.UserDN, s.withoutDomain(login))
}

func fillDN(pattern, name string) string {
	if isDN(pattern) {
		name = goldap.EscapeDN(name)
	}
	return strings.ReplaceAll(pattern, userVariable, name)
}

func fillFilter(pattern, name, dn string) string {
	return strings.NewReplacer(userVariable, goldap.EscapeFilter(name), dnVariable, goldap.EscapeFilter(dn)).Replace(pattern)
}
