package main

import (
	"fmt"
	"io"
	"strings"
	"unicode"

	"github.com/urfave/cli/v2"
)

func (a *app) manualCommand() *cli.Command {
	return &cli.Command{
		Name: "manual", Usage: "print the man page", UsageText: "farm manual",
		Description: "The page has the help texts of all verbs, in the format that man reads.",
		Action: func(c *cli.Context) error {
			if _, err := wantArgs(c, 0, 0); err != nil {
				return err
			}
			manPage{a.io.out}.write(a.cli(nil))
			return nil
		},
	}
}

// manPage writes farm(1) in roff.
type manPage struct{ out io.Writer }

func (m manPage) write(c *cli.App) {
	fmt.Fprintf(m.out, ".TH FARM 1 \"\" \"farm %s\" \"User Commands\"\n.nh\n.ad l\n", roffText(versionText()))
	fmt.Fprintf(m.out, ".SH NAME\nfarm \\- %s\n.SH SYNOPSIS\n", roffText(c.Usage))
	m.commandLines(c.UsageText)
	fmt.Fprintln(m.out, ".SH DESCRIPTION")
	m.paragraphs(c.Description)
	fmt.Fprintln(m.out, ".SH OPTIONS")
	m.flags(c.Flags)
	fmt.Fprintln(m.out, ".SH COMMANDS")
	m.verbs("", c.Commands)
	fmt.Fprintln(m.out, ".SH FILES")
	m.item(".farm", "data of the local farm of a folder")
	m.item("~/.config/farm", "tokens that farm login has stored")
	m.item("/etc/farm/node.toml", "settings of farm.service")
	m.item("/var/lib/farm", "data of farm.service")
	m.item("/usr/share/doc/farm", "the documentation")
}

func (m manPage) verbs(parent string, commands []*cli.Command) {
	for _, c := range commands {
		if c.Hidden {
			continue
		}
		path := strings.TrimSpace(parent + " " + c.Name)
		fmt.Fprintf(m.out, ".SS \"farm %s\"\n", roffText(path))
		m.commandLines(c.UsageText)
		m.paragraphs(strings.ToUpper(c.Usage[:1]) + c.Usage[1:] + ".")
		m.paragraphs(strings.TrimSuffix(c.Description, withExamples(path, "")))
		m.flags(c.Flags)
		if lines := examples[path]; len(lines) > 0 {
			m.paragraphs("For example:")
			m.commandLines(strings.Join(lines, "\n"))
		}
		m.verbs(path, c.Subcommands)
	}
}

func (m manPage) paragraphs(text string) {
	for p := range strings.SplitSeq(text, "\n\n") {
		if words := strings.Fields(p); len(words) > 0 {
			fmt.Fprintf(m.out, ".PP\n%s\n", roffText(strings.Join(words, " ")))
		}
	}
}

func (m manPage) commandLines(text string) {
	for line := range strings.SplitSeq(text, "\n") {
		fmt.Fprintf(m.out, ".br\n\\fB%s\\fR\n", roffText(line))
	}
}

func (m manPage) flags(flags []cli.Flag) {
	for _, f := range flags {
		name, about, _ := strings.Cut(flagText(f), "\t")
		m.item(name, about)
	}
}

func (m manPage) item(name, about string) {
	fmt.Fprintf(m.out, ".TP\n\\fB%s\\fR\n%s\n", roffText(name), roffText(about))
}

// roffEscapes has the characters that roff would interpret, or replace by typographic ones that a
// shell does not understand.
var roffEscapes = map[rune]string{'\\': `\e`, '-': `\-`, '\'': `\(aq`, '"': `\(dq`, '`': `\(ga`, '~': `\(ti`, '^': `\(ha`}

// roffText escapes one line of text.
func roffText(line string) string {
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
