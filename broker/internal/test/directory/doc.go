// Package directory tests LDAP logins: in virtual time against a fake server that can misbehave and, with
// the build tag clients, against OpenLDAP's slapd and a Samba domain controller.
package directory
