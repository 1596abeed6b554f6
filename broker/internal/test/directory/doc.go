// Package directory tests LDAP logins: in virtual time against a fake server that can misbehave and, with
// the build tag clients, against OpenLDAP's slapd.
package directory
