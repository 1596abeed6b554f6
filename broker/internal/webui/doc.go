// Package webui embeds the web console and serves its files.
//
// The console is a set of ES modules in the directory assets, which the browser runs as they are.
// It uses only the public HTTP API. The other files here configure its type check and linters; see
// docs/testing.md.
package webui
