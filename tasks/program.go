package tasks

import (
	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/tasks/internal/payload"
)

// Program is a compiled Go package, for Task.Program and Map.Program. Later changes of its folder
// do not change it. It is safe for concurrent use, also with other clients, and needs no Close.
type Program struct{ built payload.Program }

// payload returns the executables of the program, or nil if p is nil.
func (p *Program) payload() *payload.Program {
	if p == nil {
		return nil
	}
	return &p.built
}

// storedProgram returns a program of which only the farm has the bytes.
func storedProgram(list []*api.Executable) *Program { return &Program{*payload.Stored(list)} }

// Archs returns the architectures for which the program is compiled, sorted.
func (p *Program) Archs() []string { return p.built.Archs() }

// Size returns the size of the program's executables together, in bytes.
func (p *Program) Size() (bytes int64) { return p.built.Size() }

// archIn returns the architecture among the capabilities of a worker, or "".
func archIn(capabilities []string) string {
	for _, c := range capabilities {
		if arch, ok := kinds.ArchOf(c); ok {
			return arch
		}
	}
	return ""
}
