// Package oracle tests that this version of farm does what the last release did. It runs the same
// shell scripts with that release and with this version, twice in the same folder, and compares the
// exit code, the standard output and the changed files of each command. A third run gives the
// command of this version a farm of the release, and each step must then do what it did in one of
// the other runs. The package also compares the names, the type and the default of each flag.
//
// The package contains only tests.
//
// The name of a case begins with its origin:
//
//	manual/PAGE        the commands of a page or notebook in the source of the release
//	help/COMMAND       the examples in the help of a command of the release
//	corpus/TOPIC/NAME  a part of testdata/corpus/TOPIC.sh
//	flags              all flags of the man page
//
// Every difference fails the test, unless testdata/accepted.txt has exactly this difference with
// its reason. Only these additions are no difference: a field in farm's own JSON, a column at the
// end of a list, a line in the report of "farm status" or of a verb "show", and a new flag or
// alias. Standard error is for people, so a case that depends on a message prints it to standard
// output.
//
// No case runs again after a difference, so a script must wait for each event that its output
// shows.
//
// The release is released.Last of farm/internal/released. If a new example in the help of a new
// release names a file or an object, testdata/help.sh must create that.
package oracle
