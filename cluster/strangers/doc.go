// Package strangers forwards to the packages connlimit and ratelog. It is deprecated and remains
// only for compatibility; new code should import those packages directly.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
package strangers
