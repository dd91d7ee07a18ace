// Package manual has the examples of all verbs, and the commands that print the man page and
// example programs. It never connects to a farm.
package manual

import (
	"fmt"
	"io"
	"strings"
	"unicode"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/console"
)

type actions struct {
	io   *console.Streams
	tree func() *cli.App
}

// Commands returns the commands of this package. tree returns the complete command line.
func Commands(streams *console.Streams, tree func() *cli.App) []*cli.Command {
	a := &actions{streams, tree}
	return []*cli.Command{a.exampleCommand(), a.manualCommand()}
}

func (a *actions) manualCommand() *cli.Command {
	return &cli.Command{
		Name: "manual", Usage: "print the man page", UsageText: "farm manual",
		Description: "The page has the help texts of all verbs, in the format that man reads.",
		Action: cmdline.Action(0, 0, func(c *cli.Context, _ []string) error {
			manPage{a.io.Out}.write(a.tree())
			return nil
		}),
	}
}

// manPage writes farm(1) in roff.
type manPage struct{ out io.Writer }

func (m manPage) write(c *cli.App) {
	fmt.Fprintf(m.out, ".TH FARM 1 \"\" \"farm %s\" \"User Commands\"\n.nh\n.ad l\n", RoffText(c.Version))
	fmt.Fprintf(m.out, ".SH NAME\nfarm \\- %s\n.SH SYNOPSIS\n", RoffText(c.Usage))
	m.commandLines(c.UsageText)
	fmt.Fprintln(m.out, ".SH DESCRIPTION")
	m.paragraphs(c.Description)
	fmt.Fprintln(m.out, ".SH OPTIONS")
	m.flags(c.Flags)
	m.verbs("", c.Commands)
	fmt.Fprintln(m.out, ".SH FILES")
	m.item(".farm", "data of the local farm of a folder")
	m.item("~/.config/farm", "tokens that farm login has stored")
	m.item("/etc/farm/node.toml", "settings of farm.service")
	m.item("/etc/farm/worker.toml", "settings of farm-worker.service")
	m.item("/var/lib/farm", "data of farm.service")
	m.item("/usr/share/doc/farm", "the documentation")
}

func (m manPage) verbs(parent string, commands []*cli.Command) {
	group := ""
	for _, c := range commands {
		if c.Hidden {
			continue
		}
		if c.Category != group {
			group = c.Category
			fmt.Fprintf(m.out, ".SH \"COMMANDS: %s\"\n", RoffText(strings.ToUpper(group)))
		}
		path := strings.TrimSpace(parent + " " + c.Name)
		fmt.Fprintf(m.out, ".SS \"farm %s\"\n", RoffText(path))
		m.commandLines(c.UsageText)
		m.paragraphs(strings.ToUpper(c.Usage[:1]) + c.Usage[1:] + ".")
		m.paragraphs(strings.TrimSuffix(c.Description, WithExamples(path, "")))
		m.flags(c.Flags)
		if lines := Examples[path]; len(lines) > 0 {
			m.paragraphs("For example:")
			m.commandLines(strings.Join(lines, "\n"))
		}
		m.verbs(path, c.Subcommands)
	}
}

func (m manPage) paragraphs(text string) {
	for p := range strings.SplitSeq(text, "\n\n") {
		if words := strings.Fields(p); len(words) > 0 {
			fmt.Fprintf(m.out, ".PP\n%s\n", RoffText(strings.Join(words, " ")))
		}
	}
}

func (m manPage) commandLines(text string) {
	for line := range strings.SplitSeq(text, "\n") {
		fmt.Fprintf(m.out, ".br\n\\fB%s\\fR\n", RoffText(line))
	}
}

func (m manPage) flags(flags []cli.Flag) {
	for _, f := range flags {
		name, about, _ := strings.Cut(cmdline.FlagText(f), "\t")
		m.item(name, about)
	}
}

func (m manPage) item(name, about string) {
	fmt.Fprintf(m.out, ".TP\n\\fB%s\\fR\n%s\n", RoffText(name), RoffText(about))
}

// roffEscapes has the characters that roff would interpret, or replace by typographic ones that a
// shell does not understand.
var roffEscapes = map[rune]string{'\\': `\e`, '-': `\-`, '\'': `\(aq`, '"': `\(dq`, '`': `\(ga`, '~': `\(ti`, '^': `\(ha`}

// RoffText escapes one line of text.
func RoffText(line string) string {
	var b strings.Builder
	for i, r := range line {
		switch {
		case roffEscapes[r] != "":
			b.WriteString(roffEscapes[r])
		case r == '.' && i == 0:
			b.WriteString(`\&.`)
		case r > unicode.MaxASCII:
			fmt.Fprintf(&b, `\[u%04X]`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}
