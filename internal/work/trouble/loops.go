package trouble

// loops finds the loops that do not continue by themselves, or only when a limit has passed.
func (f *finder) loops() {
	for _, l := range f.Loops {
		if l.Problem == "" {
			continue
		}
		f.add(Loop, l.Id, see("farm task show "+l.Id), "loop %s does not continue: %s", l.Id, withoutAdvice(l.Problem))
	}
}
