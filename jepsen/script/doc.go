// Package script provides the verbs for testscript scenarios that run real Holdfast processes. The scenarios are in
// testdata, and the tests of cmd/holdfast use the same verbs. For the syntax and the built-in commands, see
// [github.com/rogpeppe/go-internal/testscript].
//
// Every verb can be negated with "!", in which case stderr contains its error. COMMAND is a verb or a program,
// followed by arguments. Patterns are regular expressions in multi-line mode. Every wait times out after a minute.
//
// # Nodes
//
// A node named n1 uses the default ports on its own loopback address, $n1. Its data directory is n1.data, and its
// output is appended to n1.log. Nodes that are still running at the end of a script are killed.
//
//	node NODE...                 assign addresses without starting the nodes
//	start NODE... [ARG...]       start $AGENT (default holdfast); ARGs are VAR=VALUE words, then flags;
//	                             without ARGs, a node reuses those of its previous start
//	cluster NODE...              start a static cluster and wait until it is ready; $CLUSTER is its member list
//	ready NODE...                wait until /health succeeds; fails if the process exits
//	terminate [NODE...]          send SIGTERM and expect a clean exit; without NODEs, signal all background commands
//	crash NODE...                send SIGKILL
//	interrupt NODE               send SIGINT without waiting
//	exited CODE NODE...          wait for an exit with this code (-1: killed by a signal)
//	on NODE ARG...               run the holdfast CLI against a node
//
// # Requests
//
//	http [OPTION...] METHOD URL STATUS
//
// sends a request and checks the status against a pattern. The body goes to stdout and the header to stderr. The host
// may be a node name, as in n1/version or n1:4200/readyz. The path is sent exactly as written, and 301 redirects are
// followed. In METHOD and URL, {A,B} expands to one request per alternative, and {@FILE} to one per line of FILE.
//
//	-u USER:PASSWORD   use basic authentication; %n is replaced by the number of the request
//	-H 'NAME: VALUE'   set a header
//	-d TEXT|@FILE      send a body, by default as application/json
//	-o FILE            append responses to FILE; a compressed body goes to FILE.N.compressed
//	-open              leave the body unread until "drain"
//	-n N -c C          send N copies on C connections in the background; "drain" prints "COUNT STATUS" lines,
//	                   with status 000 for requests without a response
//	-from IP           connect from this address
//
// The following verbs track the acknowledged writes of a named key set. They authenticate as $HOLDFAST_USERNAME.
// Each key is written and verified with both APIs, so it takes two log entries. "load" reads and watches only with v2.
//
//	write SET COUNT NODE...      write new keys through the first NODE that is running
//	verify SET NODE...           check that each node returns every acknowledged key
//	load SET NODE...             write, read and watch in the background; "drain" reports stale reads and missed events
//	drain                        finish all background requests and print their output
//
// # Files
//
//	cat FILE...                  print files
//	damage GLOB INDEX EDIT...    edit the INDEXth match (negative: from the end; "all": every match); the edits are
//	                             flip=OFFSET, cut=BYTES, clear=BYTES, pad=BYTES, append=TEXT, trim (zeros) and remove
//	search [-except PATTERN] [-base64] SECRET...
//	                             fail if a file contains a secret in any common encoding, even if compressed
//
// # Control
//
//	exits CODE COMMAND           expect an exit code
//	expect [-count=N] PATTERN COMMAND
//	                             expect success and matching output; prints the matching lines, or stores
//	                             named groups in variables
//	retry COMMAND                repeat until the command succeeds
//	await PATTERN COMMAND        short for "retry expect"
//	try COMMAND                  ignore a failure; a program's exit code goes to $EXIT, and a verb's error to stderr
//	run FILE [ARG...]            run each line of FILE as a COMMAND, with the ARGs as $1, $2 and so on
//	repeat MAX FILE              run FILE with $N = 1, 2, ... until it breaks
//	break COMMAND                leave the current FILE if the command succeeds
//
// Neither retry nor try hides a lost write.
package script
