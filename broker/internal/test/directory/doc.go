// Package directory tests the logins that LDAP or a web service decides: in virtual time against fake
// servers that can misbehave and, with the build tag clients, against OpenLDAP's slapd and a Samba domain
// controller.
package directory
