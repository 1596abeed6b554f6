// Package tlsconfig loads certificates, keys and certificate authorities (CAs) from PEM files,
// reloads them when they change, and explains failed handshakes.
//
// A [Store] compares the contents of its files, so it notices a rename, a rewrite in place and a
// swapped symbolic link alike. Files that cannot be used never replace the loaded ones.
//
// The package starts no goroutines. At most one caller of a Store reads the files at a time, and
// the others continue with the loaded values instead of waiting.
package tlsconfig
