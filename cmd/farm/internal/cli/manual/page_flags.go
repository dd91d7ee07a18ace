package manual

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
)

// flagNames returns the names of the command's visible flags.
func (p Page) flagNames() (names []string) {
	for _, f := range p.Command.VisibleFlags() {
		if name := f.Names()[0]; name != helpName {
			names = append(names, name)
		}
	}
	return names
}

// flagItems returns the rows for flags of the command.
func (p Page) flagItems(names []string) (items []Item) {
	for _, name := range names {
		i := slices.IndexFunc(p.Command.Flags, func(f cli.Flag) bool { return f.Names()[0] == name })
		form, about, _ := strings.Cut(cmdline.FlagText(p.Command.Flags[i]), "\t")
		for _, c := range contrasts {
			if c.flag == name && p.isAmong(c.commands) {
				about = strings.TrimSuffix(about, ".") + ". " + c.text
			}
		}
		items = append(items, Item{form, about})
	}
	return items
}

// flagSections returns a table for each group of flags, and one for the flags without a group.
func (p Page) flagSections() (sections []Section) {
	left := p.flagNames()
	for _, g := range flagGroups {
		if !p.isAmong(g.commands) {
			continue
		}
		var names []string
		for name := range strings.FieldsSeq(g.flags) {
			if i := slices.Index(left, name); i >= 0 {
				names = append(names, name)
				left = slices.Delete(left, i, i+1)
			}
		}
		sections = append(sections, table(g.title, p.flagItems(names)))
	}
	return withoutEmpty(append(sections, table("Flags", p.flagItems(left))))
}

// mainFlags returns the flags for -h of a large command, and nil for a small one.
func (p Page) mainFlags() (items []Item) {
	for _, m := range mainFlags {
		if p.isAmong(m.commands) {
			items = append(items, Item{p.flagItems([]string{m.flag})[0].Name, m.text})
		}
	}
	return items
}

// isAmong reports whether a list such as "map, cron add" has the command.
func (p Page) isAmong(commands string) bool {
	return slices.Contains(strings.Split(commands, ", "), p.Path)
}
