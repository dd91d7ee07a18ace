package trouble

// loops finds the loops that do not continue by themselves, or only when a limit has passed.
func (f *finder) loops() {
	for _, l := range f.Loops {
		if l.Problem == "" {
			continue
		}
		remedy := `see "farm task show ` + l.Id + `", correct the cause, and repeat the loop's command with --resume '{}' --id ` + l.Id
		f.add(Loop, l.Id, remedy, "loop %s does not continue: %s", l.Id, l.Problem)
	}
}
