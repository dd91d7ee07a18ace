package compat

import "fmt"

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

func runSquares(m *mixed, name, rounds string) {
	m.mustRun("exec", "--id", name+"-squares", "--rounds", rounds, name+"-square", `import "farm"; farm.Round() * farm.Round()`)
}

func beginSeries(m *mixed, name string) { runSquares(m, name, "2") }

func finishSeries(m *mixed, name string) string {
	runSquares(m, name, "3")
	series, err := m.LoopValues(m.ctx, name+"-squares")
	m.must(err)
	return fmt.Sprint(series)
}
