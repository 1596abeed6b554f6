// Package chromium starts a headless browser for the tests with the build tag browser or clients.
// CHROMIUM may name its executable.
package chromium
