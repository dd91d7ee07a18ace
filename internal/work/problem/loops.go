package problem

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/api"
)

// problemLosses is the number of lost store intervals in a row from which a loop is a problem. The
// rounds of a lost interval run again.
const problemLosses = 3

// loops adds a problem for each loop that is held up by an obstacle, keeps repeating its rounds, or
// waits for other work.
func (f *finder) loops() {
	for _, loop := range f.Loops {
		show := see("farm task show " + loop.Id)
		switch {
		case loop.Problem != "":
			f.add(Loop, loop.Id, show, "loop %s does not continue: %s", loop.Id, withoutAdvice(loop.Problem))
		case keepsLosing(loop):
			const text = "loop %s has lost its unstored rounds %d times in a row: %s"
			f.add(Loop, loop.Id, show, text, loop.Id, loop.LossesInRow, withoutAdvice(loop.LastLoss))
		}
		// This wait ends by itself and is common on a busy farm, so it has a kind for which no
		// alert fires.
		if wait := f.RoundWaits[loop.Id]; wait != "" && loop.Problem == "" {
			f.add(Round, loop.Id, show, "loop %s does not continue: %s", loop.Id, withoutAdvice(wait))
		}
	}
}

// keepsLosing reports whether the recent store intervals of a loop were all lost. The count falls
// only when an interval is stored, so it means nothing for a loop that begins no further interval.
func keepsLosing(l *api.Step) bool {
	// StoresBecause is set if something forces the loop to store after each round.
	beginsStoreIntervals := l.State == "running" && l.StoreEvery > 0 && l.StoresBecause == ""
	return beginsStoreIntervals && l.LossesInRow >= problemLosses
}

// MaxListedLoops is the number of loops that a problem names as the holders of space.
const MaxListedLoops = 3

// LacksSpace reports whether a disk is low, or the limit of files is near.
func LacksSpace(status *api.Status, limits []*api.LimitUsage) bool {
	isNearForFiles := func(limit *api.LimitUsage) bool { return limit.Name == "file_bytes" && Near(limit.Used, limit.Max) }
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
