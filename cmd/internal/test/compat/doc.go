// Package compat tests that data directories written by earlier versions of Warren still open with
// all their state. README.md describes the fixtures and how to add one.
package compat
