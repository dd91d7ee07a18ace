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
// Such a file travels as a reference to its bundle. The report also says which inherited files the
// call has changed, so that the farm notices if that depends on the input.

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
	createdExtensions := map[string]bool{}
	for _, o := range c.outputs {
		createdExtensions[path.Ext(o.Name)] = true
	}
	unique := map[string]bool{}
	for key, list := range names {
		for subject, mark := range treatmentOf(list, isChanged, createdExtensions) {
			unique[fmt.Sprintf("%s %d %c", text.Clip(text.Valid(subject), mapjob.MaxTreatmentBytes/2), key.feed, mark)] = true
		}
	}
	// The short subjects are the general ones, so they come first.
	words := slices.SortedFunc(maps.Keys(unique), func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) })
	outcome.Treatment = words[:min(len(words), mapjob.MaxTreatmentWords)]
}

// The marks of a treatment.
const (
	changedMark = 'c'
	leftMark    = 'l'
	mixedMark   = 'm'
)

// treatmentOf describes what a run has done to the files of a product. The names contain the sample, so
// it marks only subjects that all products have in common:
//
//   - whether any file is changed
//     .csv        the files with an extension
//     .gz/R1      one of them, if they differ: the part of its name that tells it from the others
//     new .csv    whether the run has made such a file in place of one that it could have received
func treatmentOf(names []string, isChanged func(string) bool, createdExtensions map[string]bool) map[string]rune {
	markOf := func(names ...string) rune {
		switch {
		case !slices.ContainsFunc(names, isChanged):
			return leftMark
		case slices.ContainsFunc(names, func(name string) bool { return !isChanged(name) }):
			return mixedMark
		}
		return changedMark
	}
	byExtension := map[string][]string{}
	for _, name := range names {
		byExtension[path.Ext(name)] = append(byExtension[path.Ext(name)], name)
	}
	marks := map[string]rune{"*": leftMark}
	for extension, list := range byExtension {
		marks[extension] = markOf(list...)
		if marks[extension] == mixedMark {
			for i, part := range distinctParts(list) {
				marks[extension+"/"+part] = markOf(list[i])
			}
		}
		if marks[extension] == leftMark && !createdExtensions[extension] {
			marks["new "+extension] = leftMark
		}
	}
	if markOf(names...) != leftMark {
		marks["*"] = changedMark
		for extension := range createdExtensions {
			if byExtension[extension] == nil {
				marks["new "+extension] = changedMark
			}
		}
	}
	return marks
}

// distinctParts returns names without the words with which all of them begin or end.
func distinctParts(names []string) (parts []string) {
	var lists [][]string
	for _, name := range names {
		lists = append(lists, strings.FieldsFunc(name, func(r rune) bool { return strings.ContainsRune("._-/", r) }))
	}
	for range 2 { // from the beginning, and then from the end
		for !slices.ContainsFunc(lists, func(words []string) bool { return len(words) == 0 || words[0] != lists[0][0] }) {
			for i := range lists {
				lists[i] = lists[i][1:]
			}
		}
		for _, words := range lists {
			slices.Reverse(words)
		}
	}
	for _, words := range lists {
		parts = append(parts, strings.Join(words, "."))
	}
	return parts
}
