package problem

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/api"
)

// A store interval is the rounds of a loop between two stores. If it is lost, those rounds run
// again. problemLosses is the number of such losses in a row that are a problem.
const problemLosses = 3

// loops finds the loops that do not continue by themselves, or only when a limit has passed, the
// loops that keep repeating their rounds, and the loops that wait for other work.
func (f *finder) loops() {
	for _, l := range f.Loops {
		show := see("farm task show " + l.Id)
		switch {
		case l.Problem != "":
			f.add(Loop, l.Id, show, "loop %s does not continue: %s", l.Id, withoutAdvice(l.Problem))
		case keepsLosing(l):
			const text = "loop %s has lost its unstored rounds %d times in a row: %s"
			f.add(Loop, l.Id, show, text, l.Id, l.LossesInRow, withoutAdvice(l.LastLoss))
		}
		// This wait ends by itself and is common on a busy farm, so it has a kind for which no
		// alert fires.
		if wait := f.RoundWaits[l.Id]; wait != "" && l.Problem == "" {
			f.add(Round, l.Id, show, "loop %s does not continue: %s", l.Id, withoutAdvice(wait))
		}
	}
}

// keepsLosing reports whether the recent store intervals of a loop were all lost. The count falls
// only when an interval is stored, so it means nothing for a loop that begins no further interval.
func keepsLosing(l *api.Step) bool {
	// StoresBecause: why recent rounds were each stored at once.
	beginsStoreIntervals := l.State == "running" && l.StoreEvery > 0 && l.StoresBecause == ""
	return beginsStoreIntervals && l.LossesInRow >= problemLosses
}

// NamedLoops is the number of loops that a problem names as the holders of space.
const NamedLoops = 3

// LacksSpace reports whether a disk is low, or the limit of files is near.
func LacksSpace(status *api.Status, limits []*api.LimitUsage) bool {
	isNearForFiles := func(l *api.LimitUsage) bool { return l.Name == "file_bytes" && Near(l.Used, l.Max) }
	return status.GetFull() != "" || slices.ContainsFunc(status.GetNodes(), hasLowDisk) || slices.ContainsFunc(limits, isNearForFiles)
}

// filesOfLoops names the loops that hold scarce space, because no list of jobs or tasks shows their
// files.
func (f *finder) filesOfLoops() {
	var holders []string
	for _, l := range f.LargestLoops {
		if mib := l.FileBytes >> 20; mib > 0 {
			holders = append(holders, fmt.Sprintf("%s (%d MiB)", l.Id, mib))
		}
	}
	if len(holders) == 0 {
		return
	}
	largest := f.LargestLoops[0].Id
	r := remedy{"Received files give way, but the last round can stay", "farm task wait --out-dir FOLDER " + largest}
	f.add(Disk, "loops", r, "space is short, and these loops keep the most files: %s", strings.Join(holders, ", "))
}
