package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

// TestCommandsOfPages checks that the commands on all pages exist and have the flags that
// the pages show. The tests of package examples run some of these commands.
func TestCommandsOfPages(t *testing.T) {
	var pages []string
	for _, pattern := range []string{"../../*.md", "../../chaos/README.md", "../../examples/README.md", "../../examples/*/README.md"} {
		found, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, found...)
	}
	err := filepath.WalkDir("../../docs", func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" {
			pages = append(pages, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	commands := allCommands()
	read := 0
	for _, page := range pages {
		b, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		shown, said := farmCommands(string(b))
		if filepath.Base(page) == "command-line.md" {
			shown = nil // the page has usage lines, and examples that another test runs
		}
		for _, words := range append(shown, said...) {
			read++
			if why := wrongCommand(commands, loginFlagsFirst(append([]string{"farm"}, words...))[1:]); why != "" {
				t.Errorf("%s: farm %s: %s", page, strings.Join(words, " "), why)
			}
		}
	}
	if read < 150 {
		t.Errorf("only %d commands were found", read)
	}
}

var (
	fenced = regexp.MustCompile("(?ms)^```([a-z]*)[^\n]*\n(.*?)^```$")
	inline = regexp.MustCompile("`(farm [^`]+)`")
)

// farmCommands returns the farm commands of a page, without the word "farm": shown are those in
// shell blocks, and said those within the text.
func farmCommands(page string) (shown, said [][]string) {
	for _, m := range fenced.FindAllStringSubmatch(page, -1) {
		if m[1] != "" && m[1] != "sh" {
			continue
		}
		for line := range strings.Lines(strings.ReplaceAll(m[2], "\\\n", " ")) {
			shown = append(shown, commandsOf(line)...)
		}
	}
	for _, m := range inline.FindAllStringSubmatch(fenced.ReplaceAllString(page, ""), -1) {
		said = append(said, commandsOf(m[1])...)
	}
	return shown, said
}

// commandsOf returns the farm commands in a line of shell. It understands quotes, pipes,
// lists, substitutions and comments.
func commandsOf(line string) (found [][]string) {
	var words []string
	var word strings.Builder
	inWord := false
	endWord := func() {
		if inWord {
			words = append(words, word.String())
			word.Reset()
			inWord = false
		}
	}
	endCommand := func() {
		endWord()
		if len(words) > 1 && words[0] == "farm" {
			found = append(found, words[1:])
		}
		words = nil
	}
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case c == '\'' || c == '"':
			n := strings.IndexByte(line[i+1:], c)
			if n < 0 {
				n = len(line) - i - 1
			}
			word.WriteString(line[i+1 : i+1+n])
			i, inWord = i+1+n, true
		case c == '#' && !inWord:
			endCommand()
			return found
		case c == '<' || c == '>': // a file follows
			endCommand()
		case strings.IndexByte(";|&()\n", c) >= 0:
			endCommand()
		case c == ' ' || c == '\t':
			endWord()
		default:
			word.WriteByte(c)
			inWord = true
		}
	}
	endCommand()
	return found
}

// wrongCommand describes the mistake in the words after "farm", or returns "". The words
// can omit arguments, and VERB stands for any verb.
func wrongCommand(commands []*cli.Command, words []string) string {
	words = slices.DeleteFunc(slices.Clone(words), func(w string) bool { return w == "-h" || w == "--help" })
	if len(words) > 0 && words[0] == "help" {
		words = words[1:]
	}
	var verb *cli.Command
	for len(words) > 0 && words[0] != "VERB" {
		i := slices.IndexFunc(commands, func(c *cli.Command) bool { return c.HasName(words[0]) })
		if i < 0 {
			break
		}
		verb, words, commands = commands[i], words[1:], commands[i].Subcommands
	}
	switch {
	case verb == nil && len(words) > 0 && words[0] != "VERB":
		return "there is no such verb"
	case verb == nil:
		return ""
	case verb.Name == "backup": // it takes a file or a verb
	case len(commands) > 0 && len(words) > 0 && words[0] != "VERB" && !strings.HasPrefix(words[0], "-"):
		return "there is no such verb under it"
	}
	return wrongFlags(verb, words)
}

// wrongFlags describes the first word that is not a flag of the verb, or that comes after
// the arguments.
func wrongFlags(verb *cli.Command, words []string) string {
	args := false
	for i := 0; i < len(words) && words[i] != "--"; i++ {
		w := words[i]
		if len(w) < 2 || w[0] != '-' || w[1] >= '0' && w[1] <= '9' {
			args = true
			continue
		}
		name, _, given := strings.Cut(strings.TrimLeft(w, "-"), "=")
		k := slices.IndexFunc(verb.Flags, func(f cli.Flag) bool { return slices.Contains(f.Names(), name) })
		switch {
		case k < 0:
			return "it has no flag " + w
		case args:
			return w + " comes after the arguments"
		}
		if d, ok := verb.Flags[k].(cli.DocGenerationFlag); ok && d.TakesValue() && !given {
			i++
		}
	}
	return ""
}

func TestCommandsOfShellLine(t *testing.T) {
	for line, want := range map[string]string{
		"farm ls":                                      "ls",
		"seq 3 | farm map --call F - # farm no":        "map --call F -",
		"farm dev & farm set a b '1; 2' && farm a|cat": "dev / set a b 1; 2 / a",
		"kill $(farm node list -o \"{{.pid}}\")":       "node list -o {{.pid}}",
		"x=1 cmd/farm x":                               "",
		"source <(farm completion bash)":               "completion bash",
	} {
		var got []string
		for _, c := range commandsOf(line) {
			got = append(got, strings.Join(c, " "))
		}
		if strings.Join(got, " / ") != want {
			t.Errorf("%s: %q", line, got)
		}
	}
	commands := allCommands()
	for line, why := range map[string]string{
		"submit --retries 2 x.go": "", "help": "", "-h": "", "map --help": "", "help VERB": "", "help task retry": "", "node --data d": "", "task list --ns a": "",
		"submits": "there is no such verb", "task lst": "there is no such verb under it", "submit --retry 2": "it has no flag --retry",
		"exec c0 --json": "--json comes after the arguments",
	} {
		if got := wrongCommand(commands, strings.Fields(line)); got != why {
			t.Errorf("%s: %q, not %q", line, got, why)
		}
	}
}
