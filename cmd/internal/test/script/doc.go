// Package script runs the end-to-end scripts in testdata/*.txt, which document Warren's behaviour
// as seen through the command line, AMQP and HTTP.
//
// Each script runs against a new, empty node. A line that starts with "> " is a step. The lines
// after it, up to the next step, blank line or comment, are its expected output:
//
//	# A published message can be fetched.
//	> amqp publish "" q hello
//	confirmed
//	> warren get q
//	hello
//
// There are three kinds of step:
//
//	warren ...               a warren command; "< " lines below it are its standard input
//	amqp ...                 an AMQP 0-9-1 operation on one long-lived channel; see amqpSteps
//	http METHOD PATH [BODY]  an HTTP request; prints the status and the JSON response
//
// "> until ..." repeats a step until its output matches. Words are separated by spaces and may be
// quoted with ' or ". Lines written to standard error are prefixed with "! ". In expected output,
// <any> matches any text within a line.
//
// The -update flag rewrites the scripts with the actual output, keeping lines with <any> that
// still match.
package script
