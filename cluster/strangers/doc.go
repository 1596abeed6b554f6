// Package strangers forwards to the packages connlimit and ratelog. It is deprecated and remains
// only for compatibility; new code should import those packages directly.
package strangers
