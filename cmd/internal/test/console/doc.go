// Package console tests the web console in Chromium, against real nodes on loopback. The tests need
// the build tag browser; .ci/console installs what they use and runs them.
//
// The login button is tested against npm's oidc-provider, and against Debian's glewlwyd with its
// default checks.
//
// WARREN_BINARY is the binary to test. CHROMIUM may name the browser's executable. OIDC_PROVIDER
// is a copy of testdata/provider/provider.mjs beside its installed packages.
package console
