package main

import (
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/manual"
	"farm/cmd/farm/internal/view/console"
)

// init replaces the help of package cli. That library still decides when to show help, and for
// which command.
func init() {
	cli.HelpPrinter = func(w io.Writer, _ string, subject any) {
		if h, ok := w.(*helpWriter); ok {
			h.print(subject)
		}
	}
}

// helpWriter is the standard output of package cli. It carries what the global cli.HelpPrinter
// needs to know about one command line.
type helpWriter struct {
	io.Writer
	streams *console.Streams
	app     *cli.App
	args    []string
}

// print prints the help of subject if that is one of farm's commands, and otherwise that of farm
// itself.
func (h *helpWriter) print(subject any) {
	pages := manual.Pages(h.app)
	page := pages[0] // farm itself
	if i := slices.IndexFunc(pages, func(p manual.Page) bool { return p.Command == subject }); i >= 0 {
		page = pages[i]
	}
	wantsShortHelp := len(h.args) == 1 || slices.Contains(h.args, "-h")
	if wantsShortHelp {
		manual.Print(h.streams, page.Short())
	} else {
		manual.Print(h.streams, page.Full())
	}
}

// helpOfSubcommand turns "farm help ns export" into "farm ns --help export", because the help of
// the library reads only one word. It returns other command lines unchanged.
func helpOfSubcommand(root *cli.App, args []string) []string {
	if len(args) < 4 {
		return args
	}
	program, help, noun, verb := args[0], args[1], args[2], args[3]
	if !slices.Contains([]string{"help", "h", "--help", "-h"}, help) || strings.HasPrefix(verb, "-") {
		return args
	}
	if cmd := root.Command(noun); cmd != nil && len(cmd.Subcommands) > 0 {
		return []string{program, noun, "--help", verb}
	}
	return args
}

// description is the text of "farm --help".
const description = "Five commands start work:\n\n" +
	"farm submit\truns Go code or a handler once. That is a task, which can have retries, a queue and a start time\n" +
	"farm map\tcalls a Go function or a handler for each of many inputs. That is a job\n" +
	"farm run\tis like map for any command, such as a Python script\n" +
	"farm exec\truns a few lines of Go in one or many namespaces, which keep their variables for the next lines\n" +
	"farm call\tcalls a method of an object, which is a namespace with code from \"farm deploy\"\n" + `
"farm VERB -h" introduces a command. "farm VERB --help" and "farm help VERB" have everything about it.
Flags come before arguments. Data goes to standard output, and messages go to standard error.

Without --addr or FARM_ADDR a command uses the farm that "farm dev" runs in this folder,
or in the nearest one above it. If none runs, the command starts a local farm of three
nodes and stops it at the end. The data is in the folder .farm. Commands that only read
never create a farm. After "farm login", commands outside a folder with a local farm use
the farm of the login. FARM_TOKEN or FARM_TOKEN_FILE selects another token.

FARM_ENGINE=yaegi runs new namespaces and private cells on yaegi instead of the vm.
FARM_LOG_STORE=boltdb gives a new local farm the log store raft-boltdb instead of wal.

The exit codes are:

` + "0\tdone\n" +
	"1\tfailed, or not found\n" +
	"2\twrong usage\n" +
	"3\tno node reached, or no answer in time\n" +
	"4\trefused because of a limit, a conflict or a missing permission\n" +
	"130\tinterrupted\n" +
	"141\tnobody reads the output"
