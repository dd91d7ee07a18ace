package view

import (
	"encoding/json"
	"fmt"

	"farm/tasks"
)

// This file has the texts and the JSON for a loop's history: its output, values and files.

// LoopPointJSON is a point in the series of a loop.
type LoopPointJSON struct {
	Round int     `json:"round" about:"number of the round"`
	Value float64 `json:"value" about:"value of the first namespace's cell"`
}

// LoopTextJSON is a piece of a loop's output.
type LoopTextJSON struct {
	Round     int    `json:"round" about:"number of the round"`
	Namespace string `json:"namespace,omitempty" about:"namespace of the cell or the receiver"`
	Text      string `json:"text" about:"all that this task has printed to the stream"`
	Stderr    bool   `json:"stderr,omitempty" about:"whether the stream is standard error"`
	Note      bool   `json:"note,omitempty" about:"whether the text is a note of farm, for example about missing or repeated output"`
}

// addLoopHistory fills the fields that come from the loop's history.
func (j *LoopJSON) addLoopHistory(l *tasks.Loop) {
	if json.Valid([]byte(l.Value)) {
		j.Value = json.RawMessage(l.Value)
	} else {
		j.ValueShown = l.Value
	}
	j.ValueRound, j.Warnings, j.Steering = l.ValueRound, l.RoundWarnings, l.Steering
	j.FileBytes, j.FilesLostRound, j.OutputBytes = l.FileBytes, l.FilesLostRound, l.OutputBytes
}

// LoopWithSeries is Loop with the result of Client.LoopValues.
func LoopWithSeries(l *tasks.Loop, series []tasks.LoopValue) LoopJSON {
	j := Loop(l)
	for _, point := range series {
		j.Series = append(j.Series, LoopPointJSON(point))
	}
	return j
}

// LoopValue describes the newest value of a loop, or returns "".
func LoopValue(l *tasks.Loop) string {
	if l.Value == "" {
		return ""
	}
	return fmt.Sprintf("%s in round %d", l.Value, l.ValueRound)
}

// MissingFiles returns the warning that files of a loop's first rounds are gone.
func MissingFiles(id string, round int) string {
	return fmt.Sprintf("warning: the files that loop %s has created up to round %d can be missing: farm keeps at most 4 GiB of a loop's files, "+
		"only for 7 days after its end, on low disks only until a client has received them, "+
		"and below feature level 10 only those of the last round", id, round)
}
