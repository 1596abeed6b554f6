package auth

import "github.com/warrenmq/warren/broker/internal/format/protocols"

// guestPasswordLogin is the name by which Settings.RefusedLogins refers to administersAsGuest.
const guestPasswordLogin = "guest-password"

// kind returns the name by which Settings.RefusedLogins refers to a login, or "" if it cannot.
func (l *Login) kind() string {
	prefix := ""
	switch p := protocols.Named(l.Protocol); {
	case p.IsMQTT():
		prefix = "mqtt-"
	case p.IsSTOMP():
		prefix = "stomp-"
	case p.LogsInPerRequest(), p.Label() == "": // HTTP, and logins within the process
		return ""
	case l.Method == Anonymously, l.Method == Malformed:
		return ""
	}
	switch {
	case l.Method == ByCertificate:
		return prefix + "certificate"
	case l.Unnamed:
		return prefix + "anonymous"
	}
	return prefix + "password"
}

// administersAsGuest reports whether a login has the well-known password, on a port for administration.
func (l *Login) administersAsGuest() bool {
	return l.Method == ByPassword && l.Secret == Guest && protocols.Named(l.Protocol).Administers()
}
