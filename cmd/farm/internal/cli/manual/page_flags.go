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

// flagItems returns the rows for the named flags of the command, with their texts from the table
// contrasts.
func (p Page) flagItems(names []string) (items []Item) {
	for _, name := range names {
		i := slices.IndexFunc(p.Command.Flags, func(f cli.Flag) bool { return f.Names()[0] == name })
		form, about, _ := strings.Cut(cmdline.FlagText(p.Command.Flags[i]), "\t")
		for _, contrast := range contrasts {
			if contrast.flag == name && p.isAmong(contrast.commands) {
				about = strings.TrimSuffix(about, ".") + ". " + contrast.text
			}
		}
		items = append(items, Item{form, about})
	}
	return items
}

// flagSections returns a table for each group of flags, and one for the flags without a group.
func (p Page) flagSections() (sections []Section) {
	ungrouped := p.flagNames()
	for _, group := range flagGroups {
		if !p.isAmong(group.commands) {
			continue
		}
		var names []string
		for name := range strings.FieldsSeq(group.flags) {
			if i := slices.Index(ungrouped, name); i >= 0 {
				names = append(names, name)
				ungrouped = slices.Delete(ungrouped, i, i+1)
			}
		}
		sections = append(sections, tableSection(group.title, p.flagItems(names)))
	}
	return withoutEmpty(append(sections, tableSection("Flags", p.flagItems(ungrouped))))
}

// mainFlags returns the flags for -h of a large command, and nil for a small one.
func (p Page) mainFlags() (items []Item) {
	for _, m := range mainFlags {
		if p.isAmong(m.commands) {
			item := p.flagItems([]string{m.flag})[0]
			item.About = m.text // the short text replaces the full one
			items = append(items, item)
		}
	}
	return items
}

// isAmong reports whether a list such as "map, cron add" has the command.
func (p Page) isAmong(commands string) bool {
	return slices.Contains(strings.Split(commands, ", "), p.Path)
}
