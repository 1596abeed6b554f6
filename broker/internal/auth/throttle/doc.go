// Package throttle limits the rate of failed logins.
//
// A budget allows a burst of 20 failures and then one per second. There are three kinds:
//
//   - Each source, which is an IPv4 address or an IPv6 /64, has one for all user names.
//   - Each user who has logged in from a source has a separate one there, so that guesses at other
//     names do not lock that user out.
//   - Each recently failed combination of source, user and secret has one. Repeating it uses no
//     other budget, so an application with a stale password throttles only itself.
//
// Only failures use a budget, and a successful login does not restore that of its source or user.
package throttle
