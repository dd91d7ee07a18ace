package workdir

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/work/mapjob"
)

// An inherited file that a call has left alone is no output. It still belongs to the call's product
// if the stage passes on its files, or if it lies in an inherited folder that the call has changed.
// The report then refers to its bundle. The report also says which inherited files the call has
// changed, so that the farm notices if that depends on the input.

// Passing is what becomes of the inherited files that a call has left alone.
type Passing uint8

// The values of Passing.
const (
	PassNothing Passing = iota // the farm cannot store references
	PassFolders                // those in a changed folder pass on
	PassAll
)

// reportInherited adds the passed files and the treatment to a report. It must follow list.
func (c *collector) reportInherited(report *api.Complete, passing Passing) error {
	bundles := slices.Concat(c.common, c.inherited)
	if len(bundles) == 0 || passing == PassNothing {
		return nil
	}
	changedFolders := c.changedFolders(bundles)
	isInChangedFolder := func(name string) bool { return changedFolders[topOf(name)] }
	isChanged := func(name string) bool { return !c.untouched[name] || isInChangedFolder(name) }
	passes := func(name string) bool { return c.untouched[name] && (passing == PassAll || isInChangedFolder(name)) }

	// The oldest files come first, and the next stage keeps that order.
	slices.SortStableFunc(bundles, func(a, b inheritedBundle) int { return cmp.Compare(b.Age, a.Age) })
	isListed := map[string]bool{}
	report.Passed, report.Outcome.Treatment = nil, nil // Collect can be repeated
	for _, b := range bundles {
		if !slices.ContainsFunc(b.names, passes) || isListed[identify(b.Files)] {
			continue
		}
		isListed[identify(b.Files)] = true
		without := slices.Clone(b.Without)
		for _, name := range b.names {
			if !passes(name) {
				without = append(without, []byte(name))
			}
		}
		slices.SortFunc(without, bytes.Compare)
		report.Passed = append(report.Passed, &api.PassedFiles{Bundle: b.Bundle, Without: without})
	}
	if size := mapjob.PassedBytes(report.Passed); size > mapjob.MaxPassedBytes {
		err := fmt.Errorf("the list of the received files that the run passes on has %d bytes, the limit is %d", size, mapjob.MaxPassedBytes)
		return advisedError(err, "let the later stage name the earlier job itself, with a further --from or --from-all")
	}
	if passing != PassAll {
		c.addTreatment(report.Outcome, bundles, isChanged)
	}
	return nil
}

// topOf returns the first part of a name.
func topOf(name string) string {
	top, _, _ := strings.Cut(name, "/")
	return top
}

// changedFolders returns the names at the top of the folder below which the call has created, changed
// or removed something.
func (c *collector) changedFolders(bundles []inheritedBundle) map[string]bool {
	changed := map[string]bool{}
	for _, o := range c.outputs {
		changed[topOf(o.Name)] = true
	}
	for _, b := range bundles {
		for _, name := range b.names {
			if !c.untouched[name] {
				changed[topOf(name)] = true
			}
		}
	}
	return changed
}

// addTreatment describes, for each feed, which files of its products the call has changed.
func (c *collector) addTreatment(outcome *api.Outcome, bundles []inheritedBundle, isChanged func(string) bool) {
	type product struct {
		feed     int
		position uint64
	}
	names := map[product][]string{}
	for _, b := range bundles {
		key := product{feed: b.Feed, position: b.Position}
		names[key] = append(names[key], b.names...)
		if i := slices.IndexFunc(b.names, isChanged); i >= 0 && outcome.ChangedFile == "" {
			outcome.ChangedFile = text.Clip(text.Valid(b.names[i]), maxExample)
		}
	}
	words := map[string]bool{}
	for key, list := range names {
		for pattern, mark := range treatmentOf(list, isChanged) {
			words[fmt.Sprintf("%s %d %c", pattern, key.feed, mark)] = true
		}
	}
	outcome.Treatment = slices.Sorted(maps.Keys(words))[:min(len(words), mapjob.MaxTreatmentWords)]
}

// treatmentOf describes which files of a product are changed, by patterns of their names. The names
// contain the sample, so only their ends can be compared between products: the extension, and if that is
// not enough, the part before it too, as in "*_R1.fq". The pattern "*" tells whether any file is changed.
func treatmentOf(names []string, isChanged func(string) bool) map[string]rune {
	const changed, left, mixed = 'c', 'l', 'm'
	marks := map[string]rune{"*": left}
	patternOf := func(end string) string { return "*/" + text.Clip(text.Valid(end), mapjob.MaxTreatmentBytes/2) }
	note := func(name, end string) {
		mark := rune(left)
		if isChanged(name) {
			marks["*"], mark = changed, changed
		}
		if cmp.Or(marks[patternOf(end)], mark) != mark {
			mark = mixed
		}
		marks[patternOf(end)] = mark
	}
	for _, name := range names {
		note(name, path.Ext(name))
	}
	for _, name := range names {
		extension := path.Ext(name)
		if i := strings.LastIndexAny(strings.TrimSuffix(name, extension), "._-/"); i >= 0 && marks[patternOf(extension)] == mixed {
			note(name, name[i:])
		}
	}
	return marks
}
