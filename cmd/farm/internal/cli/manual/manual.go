// Package manual has the help of all commands, and the commands that print the man page and example
// programs. It never connects to a farm.
//
// A Page combines the texts of a *cli.Command with examples.txt and the tables of flag_tables.go.
// Its sections have no layout, so -h, --help, the man page and docs/reference/command-line.md all
// show them. Pages are made only when somebody asks for help.
package manual

import (
	"fmt"
	"io"
	"strings"
	"unicode"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/console"
)

type actions struct {
	io   *console.Streams
	tree func() *cli.App
}

// Commands returns the commands of this package. tree returns the complete command line.
func Commands(streams *console.Streams, tree func() *cli.App) []*cli.Command {
	a := &actions{io: streams, tree: tree}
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

// manPage writes farm(1) in roff. .SH and .SS begin a section and a subsection, .PP a paragraph,
// .TP an item of a list, and .br a line. \fB, \fI and \fR select bold, italic and regular type.
type manPage struct{ out io.Writer }

func (m manPage) write(app *cli.App) {
	fmt.Fprintf(m.out, ".TH FARM 1 \"\" \"farm %s\" \"User Commands\"\n.nh\n.ad l\n", RoffText(app.Version))
	fmt.Fprintf(m.out, ".SH NAME\nfarm \\- %s\n.SH SYNOPSIS\n", RoffText(app.Usage))
	m.commandLine(app.UsageText)
	fmt.Fprintln(m.out, ".SH DESCRIPTION")
	pages := Pages(app)
	m.sections(pages[0].Full()) // the page of farm itself
	m.verbs(pages[1:])
	fmt.Fprintln(m.out, ".SH FILES")
	m.item(".farm", "data of the local farm of a folder")
	m.item("~/.config/farm", "tokens that farm login has stored")
	m.item("/etc/farm/node.toml", "settings of farm.service")
	m.item("/etc/farm/worker.toml", "settings of farm-worker.service")
	m.item("/var/lib/farm", "data of farm.service")
	m.item("/usr/share/doc/farm", "the documentation")
}

func (m manPage) verbs(pages []Page) {
	group := ""
	for _, p := range pages {
		if p.Command.Hidden {
			continue
		}
		if title := p.Command.Category; title != "" && title != group {
			group = title
			fmt.Fprintf(m.out, ".SH \"COMMANDS: %s\"\n", RoffText(strings.ToUpper(group)))
		}
		fmt.Fprintf(m.out, ".SS \"%s\"\n", RoffText(p.Name()))
		m.sections(p.Full())
	}
}

func (m manPage) sections(sections []Section) {
	for _, s := range sections {
		if s.Title != "" {
			fmt.Fprintf(m.out, ".PP\n\\fI%s:\\fR\n", RoffText(s.Title))
		}
		for _, b := range s.Blocks {
			m.block(b)
		}
	}
}

func (m manPage) block(b Block) {
	if b.Text != "" {
		fmt.Fprintf(m.out, ".PP\n%s\n", RoffText(b.Text))
	}
	for _, e := range b.Examples {
		if e.Comment != "" {
			fmt.Fprintf(m.out, ".br\n%s\n", RoffText(e.Comment))
		}
		m.commandLine(e.Line)
	}
	for _, form := range b.Usage {
		m.commandLine(form)
	}
	for _, item := range b.Items {
		m.item(item.Name, item.About)
	}
}

func (m manPage) commandLine(line string) {
	fmt.Fprintf(m.out, ".br\n\\fB%s\\fR\n", RoffText(line))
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
		case r == '.' && i == 0: // a leading dot would begin a macro
			b.WriteString(`\&.`)
		case r > unicode.MaxASCII:
			fmt.Fprintf(&b, `\[u%04X]`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}
