package main

import (
	"fmt"
	"slices"
	"strings"

	"farm/cmd/farm/internal/cli/manual"
)

const (
	// minCommonUses is the number of commands from which a flag goes under "Common flags".
	minCommonUses = 20
	// minLinkedFlags is the number of flags that a table must share with an earlier command before
	// a link replaces them. Fewer rows are quicker to read than to look up.
	minLinkedFlags = 3
)

// sharedFlags keeps the reference from repeating the explanations of flags. Two flags are the same
// only if their texts are equal too: --timeout limits an attempt in one command, and the wait in
// another.
type sharedFlags struct {
	common    []manual.Item
	explained map[manual.Item]string // the link to the first command with the flag
}

func newSharedFlags(pages []manual.Page) *sharedFlags {
	s := &sharedFlags{explained: map[manual.Item]string{}}
	uses := map[manual.Item]int{}
	for _, p := range pages {
		for _, flag := range flagRows(p) {
			uses[flag]++
			if uses[flag] == minCommonUses {
				s.common = append(s.common, flag)
			}
		}
	}
	return s
}

// writeTable writes the flags that need an explanation here, and names the others after a link.
func (s *sharedFlags) writeTable(b *strings.Builder, p manual.Page, flags []manual.Item) {
	sharedWith := map[string]int{}
	for _, flag := range flags {
		sharedWith[s.explained[flag]]++
	}
	var own []manual.Item
	var links []string
	names := map[string][]string{}
	for _, flag := range flags {
		link := s.explained[flag]
		switch {
		case slices.Contains(s.common, flag):
			link = "[Common flags](#common-flags)"
		case link == "":
			s.explained[flag] = "As for " + linkTo(p)
			fallthrough
		case sharedWith[link] < minLinkedFlags:
			own = append(own, flag)
			continue
		}
		if names[link] == nil {
			links = append(links, link)
		}
		names[link] = append(names[link], "`"+flag.Name+"`")
	}
	if own != nil {
		writeBlock(b, manual.Block{Items: own})
	}
	for _, link := range links {
		fmt.Fprintf(b, "\n%s: %s.\n", link, strings.Join(names[link], ", "))
	}
}

func flagRows(p manual.Page) (flags []manual.Item) {
	for _, section := range p.Full() {
		for _, block := range section.Blocks {
			if isFlagTable(block) {
				flags = append(flags, block.Items...)
			}
		}
	}
	return flags
}

func isFlagTable(block manual.Block) bool {
	return len(block.Items) > 0 && strings.HasPrefix(block.Items[0].Name, "-")
}

func linkTo(p manual.Page) string {
	return fmt.Sprintf("[%s](#%s)", p.Name(), strings.ReplaceAll(p.Name(), " ", "-"))
}
