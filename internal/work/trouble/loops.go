package trouble

import "farm/api"

// problemLosses is the number of lost stretches in a row that are a problem.
const problemLosses = 3

// loops finds the loops that do not continue by themselves, or only when a limit has passed, and the
// loops that keep repeating their rounds.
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
	}
}

// keepsLosing reports whether the recent stretches of a loop were all lost. The count falls only when
// a stretch is stored, so it means nothing for a loop that begins no further stretch.
func keepsLosing(l *api.Step) bool {
	beginsStretches := l.State == "running" && l.StoreEvery > 0 && l.StoresBecause == ""
	return beginsStretches && l.LossesInRow >= problemLosses
}
