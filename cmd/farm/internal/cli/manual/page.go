package manual

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// shortExamples is the largest number of examples in -h of a verb, and in the help of a noun.
const shortExamples = 3

// Page is the help of one command.
type Page struct {
	Path     string // the words after "farm"
	Command  *cli.Command
	examples []Example
}

// Section is a part of a page. Its title can be empty.
type Section struct {
	Title  string
	Blocks []Block
}

// Block is a paragraph of a section. One of its fields is set.
type Block struct {
	Text     string
	Examples []Example
	Usage    []string // the forms of the command line
	Items    []Item
}

// Item is a row of a table, such as a flag with its explanation.
type Item struct{ Name, About string }

// Pages returns the page of farm itself, and then those of all commands, including hidden ones.
func Pages(app *cli.App) []Page {
	top := &cli.Command{Usage: app.Usage, UsageText: app.UsageText, Description: app.Description, Flags: app.Flags, Subcommands: app.Commands}
	return pagesFrom("", top, Examples())
}

// pagesFrom returns the pages of a command and its verbs. A noun, which is a command such as "task"
// that only groups verbs, borrows examples from its verbs.
func pagesFrom(path string, c *cli.Command, examples map[string][]Example) []Page {
	page := Page{Path: path, Command: c, examples: examples[path]}
	borrows := page.examples == nil
	var below []Page
	for _, verb := range c.Subcommands {
		if verb.Name == helpName {
			continue
		}
		verbPages := pagesFrom(strings.TrimSpace(path+" "+verb.Name), verb, examples)
		verbExamples := verbPages[0].examples
		if borrows && len(page.examples) < shortExamples && len(verbExamples) > 0 {
			page.examples = append(page.examples, Example{Line: verbExamples[0].Line})
		}
		below = append(below, verbPages...)
	}
	return append([]Page{page}, below...)
}

// helpName is the name of the command and of the flag that package cli adds while it runs.
const helpName = "help"

// Name returns the command as a user types it.
func (p Page) Name() string { return strings.TrimSpace("farm " + p.Path) }

// Full returns everything about the command, for --help, the man page and the reference.
func (p Page) Full() []Section {
	description, flags := distributeDescription(p.Command.Description, p.flagSections())
	return withoutEmpty(slices.Concat(p.opening(p.examples), p.verbSections(), []Section{{"Description", description}}, flags))
}

// Short returns what -h shows: the first examples, and the verbs and flags that most users need. A
// page that fits on a screen stays complete.
func (p Page) Short() []Section {
	if p.Path == "" { // farm itself
		return append(p.opening(p.examples), p.overview(),
			tableSection("Learn more", []Item{
				{"farm VERB -h", "the examples and main flags of a command"},
				{"farm VERB --help", "everything about a command"},
				{"farm --help", "what each command does, and which farm it uses"},
				{"farm example", "complete examples that you can run"},
			}))
	}
	if full := p.Full(); fitsScreen(full) {
		return full
	}
	flags := tableSection("Flags", p.flagItems(p.flagNames()))
	more := fmt.Sprintf(`"%s --help" has the details.`, p.Name())
	if main := p.mainFlags(); main != nil {
		flags = tableSection("Main flags", main)
		more = fmt.Sprintf(`"%s --help" has all %d flags, and the details.`, p.Name(), len(p.flagNames()))
	}
	examples := p.examples[:min(len(p.examples), shortExamples)]
	return withoutEmpty(append(p.opening(examples), p.overview(), flags, textSection(more)))
}

// opening returns the sections with which each page begins.
func (p Page) opening(examples []Example) (sections []Section) {
	if summary := p.Command.Usage; summary != "" {
		sections = append(sections, textSection(strings.ToUpper(summary[:1])+summary[1:]+"."))
	}
	if len(examples) > 0 {
		sections = append(sections, Section{"Examples", []Block{{Examples: examples}}})
	}
	return append(sections, Section{"Usage", []Block{{Usage: strings.Split(cmp.Or(p.Command.UsageText, p.Name()), "\n")}}})
}

// verbSections returns a table for each group of verbs. It omits aliases.
func (p Page) verbSections() (sections []Section) {
	var titles []string
	items := map[string][]Item{}
	for _, c := range p.Command.VisibleCommands() {
		if c.Name != helpName {
			title := cmp.Or(c.Category, "Verbs")
			titles = append(titles, title)
			items[title] = append(items[title], Item{c.Name, c.Usage})
		}
	}
	for _, title := range slices.Compact(titles) {
		sections = append(sections, tableSection(title, items[title]))
	}
	return sections
}

// overview returns the names of the verbs, with a row for each group.
func (p Page) overview() Section {
	var rows []Item
	for _, group := range p.verbSections() {
		var names []string
		for _, verb := range group.Blocks[0].Items {
			names = append(names, verb.Name)
		}
		rows = append(rows, Item{group.Title, strings.Join(names, ", ")})
	}
	if len(rows) == 1 {
		return Section{"Verbs", []Block{{Text: rows[0].About}}}
	}
	return tableSection("Verbs", rows)
}

// distributeDescription divides the paragraphs of a description. One that begins with the title of
// a group of flags and a colon goes above the flags of that group. The others are general.
func distributeDescription(description string, groups []Section) (general []Block, explained []Section) {
	for text := range strings.SplitSeq(description, "\n\n") {
		title, rest, _ := strings.Cut(text, ": ")
		if i := slices.IndexFunc(groups, func(s Section) bool { return s.Title == title }); i >= 0 {
			tableAt := len(groups[i].Blocks) - 1 // the table of flags is the last block
			groups[i].Blocks = slices.Insert(groups[i].Blocks, tableAt, paragraph(rest))
		} else if text != "" {
			general = append(general, paragraph(text))
		}
	}
	return general, groups
}

// paragraph returns the block for a paragraph of a description. Lines with a tab are the rows of a
// table.
func paragraph(text string) (b Block) {
	if !strings.Contains(text, "\t") {
		return Block{Text: strings.Join(strings.Fields(text), " ")}
	}
	for line := range strings.SplitSeq(text, "\n") {
		name, about, _ := strings.Cut(line, "\t")
		b.Items = append(b.Items, Item{name, about})
	}
	return b
}

func textSection(text string) Section { return Section{Blocks: []Block{{Text: text}}} }

// tableSection returns a section with one table. Without items it is empty, and withoutEmpty drops
// it.
func tableSection(title string, items []Item) Section {
	if len(items) == 0 {
		return Section{}
	}
	return Section{title, []Block{{Items: items}}}
}

func withoutEmpty(sections []Section) []Section {
	return slices.DeleteFunc(sections, func(s Section) bool { return len(s.Blocks) == 0 })
}
