// Package manual runs the programs and commands of guides such as docs/start/tutorial.md and
// docs/start/production.md, which it extracts from those pages. They run in namespaces of their own, so the
// printed addresses and paths need no replacing.
//
// The tests have the build tag manual, and need Linux and root. .ci/manual runs them, and provides
// WARREN_BINARY, WARREN_PACKAGE (the Debian package) and HOST_IMAGE (a Debian root file system).
package manual
