package oracle

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const acceptedFile = "testdata/accepted.txt"

// reason is one of the two reasons for which this version may differ from a release.
type reason string

const (
	wasWrong reason = "the release was wrong"
	disagree reason = "two releases disagree"
)

// acceptance is an entry of the list: one difference from one release.
type acceptance struct {
	difference
	release, caseName string
	reason            reason
	line              int
}

// version returns the release of the entry, also for a difference on its nodes.
func (a *acceptance) version() string { return strings.TrimSuffix(a.release, nodesSuffix) }

// parseAccepted reads the list. The beginning of that file explains its format.
func parseAccepted(text string) ([]acceptance, error) {
	var all []acceptance
	var why reason
	var current []acceptance // the entry that is being read, for each of its releases
	for i, line := range strings.Split(text+"\n", "\n") {
		mark, rest, _ := strings.Cut(line, " ")
		if slices.Contains([]string{"$", "-", "+", "="}, mark) && current != nil {
			for j := range current {
				current[j].extend(mark, rest)
			}
			continue
		}
		if len(current) > 0 && current[0].lines == "" {
			return nil, fmt.Errorf("%s:%d: the entry does not say what differs", acceptedFile, current[0].line)
		}
		all, current = append(all, current...), nil
		label, sentence, _ := strings.Cut(line, ": ")
		switch {
		case line == "":
			why = ""
		case mark == "#":
		case slices.Contains([]reason{wasWrong, disagree}, reason(label)) && strings.HasSuffix(sentence, "."):
			why = reason(label)
		case mark == "@" && why != "":
			releases, name, _ := strings.Cut(rest, " ")
			for release := range strings.SplitSeq(releases, ",") {
				current = append(current, acceptance{release: release, caseName: name, reason: why, line: i + 1})
			}
		default:
			return nil, fmt.Errorf("%s:%d: a paragraph must begin with %q or %q, a colon and a sentence", acceptedFile, i+1, wasWrong, disagree)
		}
	}
	return all, nil
}

func (a *acceptance) extend(mark, rest string) {
	if mark == "$" {
		a.step = rest
		return
	}
	a.lines = strings.TrimPrefix(a.lines+"\n"+mark+" "+rest, "\n")
}

// verdict returns the complaints about a case. found has its differences from each release. disputed
// reports whether another release differs from the release of an entry in its step.
func verdict(name string, found map[string][]difference, accepted []acceptance, disputed func(acceptance) bool) []string {
	var complaints []string
	open := map[string][]difference{}
	for release, differences := range found {
		open[release] = slices.Clone(differences)
	}
	for _, entry := range accepted {
		if entry.caseName != name {
			continue
		}
		i := slices.IndexFunc(open[entry.release], entry.equals)
		if i < 0 {
			complaints = append(complaints, fmt.Sprintf("%s:%d: this difference from %s does not occur", acceptedFile, entry.line, entry.release))
			continue
		}
		open[entry.release] = slices.Delete(open[entry.release], i, i+1)
		if entry.reason == disagree && !disputed(entry) {
			complaints = append(complaints, fmt.Sprintf("%s:%d: all releases agree with %s", acceptedFile, entry.line, entry.release))
		}
	}
	for _, release := range slices.Sorted(maps.Keys(open)) {
		for _, d := range open[release] {
			complaints = append(complaints, fmt.Sprintf("@ %s %s\n$ %s\n%s", release, name, d.step, d.lines))
			if d.messages != "" {
				complaints = append(complaints, "# standard error: "+strings.ReplaceAll(strings.TrimSpace(d.messages), "\n", "\n# "))
			}
		}
	}
	return complaints
}
