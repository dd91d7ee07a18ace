package record

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/internal/outcome"
)

// A run of a stage receives the files of earlier jobs. Those that it changes are among its created
// files, and the others end with the run, unless the task passes them on. So a stage that repairs only
// the samples which need it would let all others drop out of the pipeline. Each run therefore reports
// how it has treated its files, and a stage whose runs differ gives no files to later stages.

// PassedFiles are the files of a received bundle that belong to the product of a task. The task holds
// a reference to the bundle.
type PassedFiles struct {
	Bundle  chunk.Manifest
	Without []string // names of the entries that do not belong to the product
}

func appendPassed(b []byte, list []PassedFiles) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for i := range list {
		b = AppendStrings(list[i].Bundle.AppendTo(b), list[i].Without)
	}
	return b
}

func readPassed(r *wire.Reader) (list []PassedFiles) {
	for range r.Count() {
		list = append(list, PassedFiles{Bundle: chunk.ReadManifest(r), Without: ReadStrings(r)})
	}
	return list
}

// Passed returns the received files that a successful task passes on.
func (t *Task) Passed() []PassedFiles {
	if t.Options == nil || t.Options.Remarks == nil {
		return nil
	}
	return t.Options.Remarks.passed
}

// SetPassed records the files that a task passes on.
func (s *RunState) SetPassed(list []PassedFiles) {
	copied := s.Remarks.Get()
	copied.passed = list
	s.Remarks = &copied
}

// ProductFiles returns the bundles that a finished task holds for its product: the created files and
// the passed ones.
func (t *Task) ProductFiles() (bundles []*chunk.Manifest) {
	if created := t.OutputFiles(); created != nil {
		bundles = append(bundles, created)
	}
	passed := t.Passed()
	for i := range passed {
		bundles = append(bundles, &passed[i].Bundle)
	}
	return bundles
}

// Treatment is how the successful runs of a stage have treated their received files.
type Treatment struct {
	words       []string // as in api.Outcome.Treatment
	ChangedFile string   // a received file that some run has changed
	IsUneven    bool     // the runs differ
}

// A job takes at most these words from outcomes, and these bytes of each text, whatever a worker sends.
const (
	maxTreatmentWords = 64
	maxTreatmentBytes = 100
)

// Add includes the outcome of a successful run.
func (t *Treatment) Add(encodedOutcome []byte) {
	clip := func(text string) string { return text[:min(len(text), maxTreatmentBytes)] }
	subjectOf := func(word string) string { return word[:max(len(word)-1, 0)] }
	words, changedFile := outcome.ReadTreatment(encodedOutcome)
	t.ChangedFile = cmp.Or(t.ChangedFile, clip(changedFile))
	for _, word := range words[:min(len(words), maxTreatmentWords)] {
		word = clip(word)
		switch i := slices.IndexFunc(t.words, func(known string) bool { return subjectOf(known) == subjectOf(word) }); {
		case i >= 0:
			t.IsUneven = t.IsUneven || t.words[i] != word
		case len(t.words) < maxTreatmentWords:
			t.words = append(t.words, word)
		}
	}
}

func (t *Treatment) append(b []byte) []byte {
	return wire.AppendBool(wire.AppendString(AppendStrings(b, t.words), t.ChangedFile), t.IsUneven)
}

func readTreatment(r *wire.Reader) Treatment {
	return Treatment{words: ReadStrings(r), ChangedFile: r.String(), IsUneven: r.Bool()}
}
