// Package config defines and validates the settings of "warren serve".
//
// The Serve struct is the single source for the flags, environment variables, settings file keys,
// help texts and docs/reference/configuration.md. Flags override environment variables, which override the
// file, which overrides the defaults. All invalid settings are reported together.
//
// The package also applies the process-wide settings: memory limit, huge pages and timer slack.
//
// The slack of [RelaxTimers] can delay a deadline by 1 ms; batching timers are at least 2 ms long.
// Setting it needs syscall.AllThreadsSyscall, which is unavailable with cgo. Re-executing the
// process would work there too, but can lose a SIGTERM.
package config
