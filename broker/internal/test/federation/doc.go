// Package federation tests federation between whole clusters, in virtual time.
package federation
