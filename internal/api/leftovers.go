package api

// LeftoversOf returns the setting that decides about the files which a new task leaves behind. kind
// is "program" or "command".
func LeftoversOf(kind string, keepsFiles bool) Leftovers {
	switch {
	case keepsFiles:
		return Leftovers_LEFTOVERS_KEEP
	case kind == "command":
		return Leftovers_LEFTOVERS_DISCARD
	}
	return Leftovers_LEFTOVERS_UNSTATED
}

// KeepsFiles reports whether the work keeps its created files, on request or by default.
func (x *Work) KeepsFiles() bool {
	return x.GetKeepFiles() || x.GetLeftovers() == Leftovers_LEFTOVERS_KEEP
}

// KeepsFiles reports whether the job keeps its created files, on request or by default.
func (x *JobSpec) KeepsFiles() bool {
	return x.GetKeepFiles() || x.GetLeftovers() == Leftovers_LEFTOVERS_KEEP
}

// DiscardsFiles reports whether the user has chosen that the job keeps no created files.
func (x *JobSpec) DiscardsFiles() bool {
	return !x.GetKeepFiles() && x.GetLeftovers() == Leftovers_LEFTOVERS_DISCARD
}
