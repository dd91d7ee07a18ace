package attempts

import (
	"bytes"
	"slices"

	"farm/internal/chunk/bundle"
	"farm/internal/work/superstep"
)

// A report has one bundle, but the part of a member and each of its direct messages can create
// files. If a call creates files, the loop leaves the fast path after that round. The task that
// reports the run then gets one bundle with the last file of each name.

// keepFiles takes the files from the report of a direct message, if it has any.
func (m *member) keepFiles(r *Report) {
	if r.Files == nil {
		return
	}
	last := len(m.files) - 1
	// Equal hashes of the names mean that this message replaces all files of the previous one.
	if last >= 0 && bytes.Equal(m.files[last].Outcome.GetFileNames(), r.Outcome.GetFileNames()) {
		m.files[last].release()
		m.files = m.files[:last]
	}
	m.files = append(m.files, Report{Complete: r.Complete, Files: r.Files, FileEntries: r.FileEntries, Release: r.Release})
	r.Release = nil // the kept report releases the files
	m.fastPath.exitWith(superstep.AfterRound)
}

// joinFiles adds the files of the direct messages to the report of a member that has not failed.
// The member fails if they do not fit into a bundle.
func (m *member) joinFiles() {
	if m.failed || len(m.files) == 0 {
		return
	}
	r := &m.report
	reports := slices.Insert(m.files, 0, *r)
	m.files = nil
	r.Release = func() { releaseAll(reports) }
	var layers []bundle.Layer
	for _, report := range reports {
		if report.Files != nil {
			layers = append(layers, bundle.Layer{Entries: report.FileEntries, Bundle: report.Files})
		}
	}
	joined, err := bundle.Overlay(layers)
	if err != nil {
		r.failAtLimit("cannot keep the files of the round: " + err.Error())
		m.failed = true
		return
	}
	r.Files, r.Outcome.FileNames = joined.Bundle, bundle.HashOfNames(joined.Entries)
}

func releaseAll(reports []Report) {
	for i := range reports {
		reports[i].release()
	}
}
