package main

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/console"
)

// commandList is the list of commands in a help text, with the title of each group. It omits
// aliases, which are the names of earlier versions and still work.
const commandList = `{{$group := ""}}{{range .VisibleCommands}}{{if and .Category (ne .Category $group)}}{{if $group}}
{{end}}{{$group = .Category}}
 {{$group}}:{{end}}
   {{if $group}}{{printf "%-10s" .Name}}{{else}}{{.Name}}{{end}}{{"\t"}}{{if eq .Name "help"}}show the help of a command{{else}}{{.Usage}}{{end}}{{end}}`

// init changes the help texts of the library, which are global.
func init() {
	cli.FlagStringer = cmdline.FlagText
	// Only the list of commands names the groups.
	changes := strings.NewReplacer(`{{template "visibleCommandCategoryTemplate" .}}`, commandList, "{{if .Category}}", "{{if false}}")
	for _, text := range []*string{&cli.AppHelpTemplate, &cli.SubcommandHelpTemplate, &cli.CommandHelpTemplate} {
		*text = changes.Replace(*text)
	}
}

// helpOfSubcommand turns "farm help ns export" into "farm ns --help export", because the help of the
// library reads only one word. It returns other command lines unchanged.
func helpOfSubcommand(c *cli.App, args []string) []string {
	if len(args) > 3 && slices.Contains([]string{"help", "h", "--help", "-h"}, args[1]) && !strings.HasPrefix(args[3], "-") {
		if noun := c.Command(args[2]); noun != nil && len(noun.Subcommands) > 0 {
			return []string{args[0], args[2], "--help", args[3]}
		}
	}
	return args
}

const description = `Without --addr or FARM_ADDR a command uses the farm that "farm dev" runs in this folder,
or in the nearest one above it. If none runs, the command starts a local farm of three
nodes and stops it at the end. The data is in the folder .farm. Commands that only read
never create a farm. After "farm login", commands outside a folder with a local farm use
the farm of the login. FARM_TOKEN or FARM_TOKEN_FILE selects another token.

Exit codes: 0 done; 1 failed, or not found; 2 wrong usage; 3 no node reached, or no answer
in time; 4 refused because of a limit, a conflict or a missing permission; 130 interrupted;
141 nobody reads the output.`

// helpWidth is the largest number of columns of a description in a help text.
const helpWidth = 115

// wrapText breaks the lines of text so that they have at most width columns. Empty lines separate
// paragraphs.
func wrapText(text string, width int) string {
	paragraphs := strings.Split(text, "\n\n")
	for i, p := range paragraphs {
		var b strings.Builder
		used := 0
		for _, word := range strings.Fields(p) {
			switch n := console.Columns(word); {
			case used == 0:
				used = n
			case used+1+n <= width:
				b.WriteString(" ")
				used += 1 + n
			default:
				b.WriteString("\n")
				used = n
			}
			b.WriteString(word)
		}
		paragraphs[i] = b.String()
	}
	return strings.Join(paragraphs, "\n\n")
}
