// Package webui embeds the web console and serves its files.
//
// The console is a set of ES modules in the directory assets, which the browser runs as they are.
// It uses only the public HTTP API. The other files here configure its type check and linters; see
// docs/internals/testing.md.
//
// To add a view, write a function in assets/views that takes a Page and returns elements, and list
// it in routes.js and in exampleViews of cmd/internal/test/console. Build elements with h() and the
// components in assets/ui, and URLs with the tag path. Types are JSDoc comments. A test fails on
// any error in the browser's log, so a view must not send requests that its user may not make.
package webui
