package compat

import (
	"fmt"
	"os"
	"path/filepath"

	"farm/tasks"
)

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

const filmPackage = `package film

import (
	"farm"
	"fmt"
	"os"
)

type Film struct{}

func (*Film) Shoot() error { return os.WriteFile(fmt.Sprint(farm.Round()), nil, 0o644) }
`

// beginFilm runs a loop that creates one file in each round, and receives these files.
func beginFilm(m *mixed, name string) {
	folder := filepath.Join(m.dir, "film")
	m.must(os.MkdirAll(folder, 0o700))
	m.must(os.WriteFile(filepath.Join(folder, "film.go"), []byte(filmPackage), 0o600))
	m.mustRun("submit", "--id", name+"-film", "--ns", name+"-reel", "--call", "Film.Shoot", "--rounds", "3", "--out-dir", name+"-first", folder)
}

func finishFilm(m *mixed, name string) string {
	m.mustRun("task", "wait", "--out-dir", name+"-second", name+"-film")
	files, err := os.ReadDir(filepath.Join(m.dir, name+"-second"))
	m.must(err)
	m.mustRun("task", "remove", "--force", name+"-film")
	parts, err := m.List(m.ctx, tasks.Filter{Namespace: name + "-reel"})
	m.must(err)
	return fmt.Sprintf("%d files, %d cells", len(files), len(parts))
}

// countDroppedTasks reports whether the status counts a cancellation when a message fails in a stretch,
// and another one still waits behind it.
func countDroppedTasks(m *mixed, name string) string {
	cancelled := func() int64 {
		s, err := m.Status(m.ctx)
		m.must(err)
		return int64(s.Tasks.Cancelled)
	}
	m.mustRun("exec", name+"-twice", `import "farm"; func Get(round int) { if round == 2 { panic("broken") } }`)
	before := cancelled()
	m.mustFail("broken", "exec", "--id", name+"-drop", "--rounds", "3", "--store-every", "1h", name+"-twice",
		`for range 2 { farm.Send(farm.Namespace(), "Get", farm.Round()) }`)
	return fmt.Sprint(cancelled() > before)
}
