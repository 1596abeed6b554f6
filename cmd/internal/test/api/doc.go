// Package api checks the documented Go API: the packages client, broker/server and broker/brokertest,
// the types that they mention, and the fields that docs/start/embedding.md names. It describes them
// with one line per name, field and method. These lines must equal api.txt, which the flag -update
// rewrites.
package api
