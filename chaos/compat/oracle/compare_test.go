package oracle

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// difference is what a step does otherwise than in the release.
type difference struct {
	step     string
	lines    string // "- " marks what the release does, "+ " what the other version does, and "= " the round
	messages string // standard error of the other version, which only helps to find the cause
}

func (d difference) equals(other difference) bool {
	return d.step == other.step && d.lines == other.lines
}

// without returns the differences that are not among the known ones. On the nodes of a release, a
// step may do what the release does, or what this version does on its own nodes.
func without(found, known []difference) []difference {
	return slices.DeleteFunc(found, func(d difference) bool { return slices.ContainsFunc(known, d.equals) })
}

// compareRecords returns the differences between two runs of a script.
func compareRecords(s script, old, other []record) []difference {
	var found []difference
	for i, st := range s.Steps {
		d := difference{step: st.Name}
		var perRound, labelled []string
		for round := range rounds {
			at := round*len(s.Steps) + i
			lines := strings.Join(compareStep(st, old[:at+1], other[:at+1]), "\n")
			perRound = append(perRound, lines)
			if lines != "" {
				labelled = append(labelled, fmt.Sprint("= round ", round+1), lines)
				d.messages = other[at].Stderr
			}
		}
		d.lines = strings.Join(labelled, "\n")
		if len(slices.Compact(perRound)) == 1 {
			d.lines = perRound[0]
		}
		if d.lines != "" {
			found = append(found, d)
		}
	}
	return found
}

// compareStep compares the last records of two runs.
func compareStep(st step, oldRun, otherRun []record) []string {
	old, other := oldRun[len(oldRun)-1], otherRun[len(otherRun)-1]
	lines := diff([]string{fmt.Sprint("exit ", old.Exit)}, []string{fmt.Sprint("exit ", other.Exit)})
	lines = append(lines, compareOutput(st.Code, old.Stdout, other.Stdout)...)

	var oldBefore, otherBefore record
	if len(oldRun) > 1 {
		oldBefore, otherBefore = oldRun[len(oldRun)-2], otherRun[len(otherRun)-2]
	}
	paths := slices.Concat(slices.Collect(maps.Keys(old.Files)), slices.Collect(maps.Keys(other.Files)))
	slices.Sort(paths)
	for _, path := range slices.Compact(paths) {
		if slices.Equal(old.Files[path], other.Files[path]) {
			continue
		}
		// A difference belongs to the step that causes it, and not to the later ones that leave it
		// as it is.
		now := diff(old.file(path), other.file(path))
		if !slices.Equal(now, diff(oldBefore.file(path), otherBefore.file(path))) {
			lines = append(lines, now...)
		}
	}
	return lines
}

// file returns the description of a file, with its path in each line.
func (r record) file(path string) []string {
	var lines []string
	for _, line := range r.Files[path] {
		lines = append(lines, path+": "+line)
	}
	return maskAll(lines)
}

func isRemoval(line string) bool { return line[0] == '-' }

// diff returns the lines that only one list has, after aligning the longest common subsequence.
func diff(a, b []string) []string {
	if slices.Equal(a, b) {
		return nil
	}
	common := make([][]int, len(a)+1) // length of that subsequence for the ends of the lists
	for i := range common {
		common[i] = make([]int, len(b)+1)
	}
	for i := range slices.Backward(a) {
		for j := range slices.Backward(b) {
			common[i][j] = max(common[i+1][j], common[i][j+1])
			if a[i] == b[j] {
				common[i][j] = common[i+1][j+1] + 1
			}
		}
	}
	var lines []string
	i, j := 0, 0
	for i < len(a) || j < len(b) {
		switch {
		case i < len(a) && j < len(b) && a[i] == b[j]:
			i++
			j++
		case i < len(a) && common[i+1][j] == common[i][j]:
			lines = append(lines, strings.TrimSpace("- "+a[i]))
			i++
		default:
			lines = append(lines, strings.TrimSpace("+ "+b[j]))
			j++
		}
	}
	return lines
}
