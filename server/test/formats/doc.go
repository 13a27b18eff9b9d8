// Package formats checks that the current build opens the data that earlier builds have stored.
//
// Each directory in testdata is a set of fixtures that was written by the binary of one commit. A
// fixture is an archive of files, NAME.tar.gz, and a Script, NAME.json, that opens them and lists
// what they contain. A set is never edited or written again. `make fixtures` adds one for the
// current commit. All keys and tokens in the archives exist only for these tests.
//
// The scripts must pass at any later date, although history, API tokens and restored directories
// expire. They therefore run with a wall clock that is set to a minute after the fixture was written.
package formats
