package server

// Version returns Warren's version number, such as 0.2.0. Between releases it is the next number
// with the suffix -dev. The command, the APIs, the metrics and the packages all take it from here.
func Version() string { return "0.7.0-dev" }
