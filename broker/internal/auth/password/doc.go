// Package password hashes and verifies passwords.
//
// New passwords use argon2id. Hashes imported from RabbitMQ (salted SHA-256, SHA-512 and MD5) are
// verified but never created. A [Hasher] bounds the CPU time and memory that logins can use, and
// remembers results, so that many clients with one password cost one slow hash.
package password
