// Package frontend tests the front end of all protocols on whole nodes, in virtual time.
package frontend
