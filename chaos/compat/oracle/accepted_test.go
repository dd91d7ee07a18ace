package oracle

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const acceptedFile = "testdata/accepted.txt"

// reason is one of the two reasons for which this version may differ from the release.
type reason string

const (
	wasWrong  reason = "the release was wrong"
	announced reason = "the changelog announces it"
)

// acceptance is an entry of the list: one difference from the release.
type acceptance struct {
	difference
	release, caseName string
	line              int
}

// version returns the release of the entry, also for a difference on its nodes.
func (a *acceptance) version() string { return strings.TrimSuffix(a.release, nodesSuffix) }

// parseAccepted reads the list. The beginning of that file explains its format.
func parseAccepted(text string) ([]acceptance, error) {
	var all []acceptance
	var why reason
	var current *acceptance // the entry that is being read
	for i, line := range strings.Split(text+"\n", "\n") {
		mark, rest, _ := strings.Cut(line, " ")
		if slices.Contains([]string{"$", "-", "+", "="}, mark) && current != nil {
			current.extend(mark, rest)
			continue
		}
		if current != nil {
			if current.lines == "" {
				return nil, fmt.Errorf("%s:%d: the entry does not say what differs", acceptedFile, current.line)
			}
			all, current = append(all, *current), nil
		}
		label, sentence, _ := strings.Cut(line, ": ")
		switch {
		case line == "":
			why = ""
		case mark == "#":
		case slices.Contains([]reason{wasWrong, announced}, reason(label)) && strings.HasSuffix(sentence, "."):
			why = reason(label)
		case mark == "@" && why != "":
			release, name, _ := strings.Cut(rest, " ")
			current = &acceptance{release: release, caseName: name, line: i + 1}
		default:
			return nil, fmt.Errorf("%s:%d: a paragraph must begin with %q or %q, a colon and a sentence", acceptedFile, i+1, wasWrong, announced)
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

// verdict returns the complaints about a case. found has its differences, by the name
// that an entry gives the release.
func verdict(name string, found map[string][]difference, accepted []acceptance) []string {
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
