package compat

// This file has the loops that level 11 treats differently.

// beginLentArgument runs one round with --store-every. Each message appends an argument to a text.
func beginLentArgument(m *mixed, name string) {
	m.mustRun("exec", name+"-echo", `import "farm"; heard := ""; func Hear(int) { heard += farm.Arg("word") }`)
	runEcho(m, name, "--rounds", "1", "--store-every", "1h")
}

func finishLentArgument(m *mixed, name string) string {
	runEcho(m, name, "--rounds", "3")
	return m.valueOf(name+"-echo", "heard")
}

func runEcho(m *mixed, name string, flags ...string) {
	source := `_ = farm.Send("` + name + `-echo", "Hear", 0)`
	m.mustRun(append([]string{"submit", "--id", name + "-echoes", "--ns", name + "-echo", "--arg", "word=x", "-c", source}, flags...)...)
}
