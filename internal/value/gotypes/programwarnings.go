package gotypes

import (
	"maps"
	"slices"
)

// TakeWarnings returns the new warnings that a stored value could behave differently in another
// process. It returns each text once.
func (r *Receiver) TakeWarnings() (texts []string) {
	r.checkSharing()
	for _, text := range slices.Sorted(maps.Keys(r.types.warnings)) {
		if isNew := r.types.warnings[text]; isNew {
			texts = append(texts, text)
			r.types.warnings[text] = false
		}
	}
	return texts
}

// maxWarnings limits the warnings of a process.
const maxWarnings = 20

// Warn implements codec.ProgramEngine. It keeps a new text for TakeWarnings.
func (t *programTypes) Warn(text string) {
	if _, known := t.warnings[text]; !known && len(t.warnings) < maxWarnings {
		t.warnings[text] = true
	}
}
