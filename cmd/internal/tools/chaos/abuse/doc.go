// Package abuse generates bad input for every port of a node under test: random bytes, protocol
// violations, and clients that are slow, idle, too numerous or never read. A node must handle all
// of it without affecting other clients or leaking resources.
package abuse
