package payload

import (
	"context"
	"errors"
	"fmt"

	"farm/internal/api"
	"farm/internal/tables/records"
	"farm/tasks/internal/conn"
)

// Program is a compiled Go package. It does not change.
type Program struct {
	executables []executable  // sorted by architecture
	source      programSource // nil for the program of a schedule
}

// programSource answers questions about the package of a program. It is an interface, so that only
// the users of Client.Build link a parser.
type programSource interface {
	CheckCall(ctx context.Context, name string) error
	CheckMethod(name string) error
	FoldSource(ctx context.Context, name string) (string, error)
	CheckFoldFits(ctx context.Context, call, fold string) error
	checkVariables(ctx context.Context, function string) (*api.Finding, error)
	parameters(function string) []string
	origin(ctx context.Context, p *Program) Origin
	OnceFault(ctx context.Context, method string) (string, error)
	signature(ctx context.Context, function string) records.Signature
	// asReleased returns the program that the last release would build from the source of p, or
	// nil.
	asReleased(ctx context.Context, p *Program) *Program
}

// executable is a program for one architecture.
type executable struct {
	arch string
	*Parcel
}

// Stored returns a program of which only the farm has the bytes.
func Stored(list []*api.Executable) *Program {
	p := &Program{}
	for _, e := range list {
		parcel := &Parcel{what: "the program", Size: int64(e.GetContent().GetSize()), Manifest: e.GetContent()}
		p.executables = append(p.executables, executable{arch: e.GetArch(), Parcel: parcel})
	}
	return p
}

// Archs returns the architectures for which the program is compiled, sorted.
func (p *Program) Archs() []string {
	var archs []string
	for _, e := range p.executables {
		archs = append(archs, e.arch)
	}
	return archs
}

// Size returns the size of the program's executables together, in bytes.
func (p *Program) Size() (bytes int64) {
	for _, e := range p.executables {
		bytes += e.Size
	}
	return bytes
}

// CheckCall returns an error unless a task can call this function. The empty name stands for main.
// p can be nil.
func (p *Program) CheckCall(ctx context.Context, name string) error {
	switch {
	case p == nil:
		return nil
	case len(p.executables) == 0 || len(p.executables[0].Manifest.GetHashes()) == 0:
		return fmt.Errorf("%w: the Program is empty: get one from Client.Build or Client.GetSchedule", conn.ErrInvalid)
	case p.source != nil:
		if err := p.source.CheckCall(ctx, name); err != nil {
			return conn.Invalid(err)
		}
	}
	return nil
}

// CheckVariables returns the refusal of a map whose function changes package variables, or nil. p
// can be nil.
func (p *Program) CheckVariables(ctx context.Context, function string) (*api.Finding, error) {
	if p == nil || p.source == nil {
		return nil, nil
	}
	return p.source.checkVariables(ctx, function)
}

// CheckTask is CheckCall for a submission, which calls a method if it has a namespace.
func (p *Program) CheckTask(ctx context.Context, msg *api.Submit) error {
	if p == nil || p.source == nil || msg.Namespace == "" {
		return p.CheckCall(ctx, msg.Work.Call)
	}
	if err := p.source.CheckMethod(msg.Work.Call); err != nil {
		return conn.Invalid(err)
	}
	return nil
}

// Parameters returns the names of a function's parameters if it has several. p can be nil.
func (p *Program) Parameters(function string) (names []string) {
	if p == nil || p.source == nil {
		return nil
	}
	names = p.source.parameters(function)
	if len(names) < 2 {
		return nil
	}
	return names
}

// Signature returns the types of a function, as far as they are known.
func (p *Program) Signature(ctx context.Context, function string) records.Signature {
	if p.source == nil {
		return records.Signature{}
	}
	return p.source.signature(ctx, function)
}

// FoldSource returns the cell that declares a function of the program with all that it needs. The
// function must fit the results of call.
func (p *Program) FoldSource(ctx context.Context, call, function string) (string, error) {
	if p.source == nil {
		return "", fmt.Errorf("%w: the program of a schedule has no source for the fold %s: give it in Source", conn.ErrInvalid, function)
	}
	source, err := p.source.FoldSource(ctx, function)
	if err != nil {
		return "", conn.Invalid(err)
	}
	if err := p.source.CheckFoldFits(ctx, call, function); err != nil {
		return "", conn.Invalid(fmt.Errorf("the fold %s does not fit the results of %s: %w", function, call, err))
	}
	return source, nil
}

// OrReleased makes a request with the program, which can be nil. An executable contains code of the
// farm that has built it, so the same source gives other bytes after an upgrade. If the request
// conflicts with existing work, OrReleased therefore repeats it with the bytes that the last
// release would have built.
func (p *Program) OrReleased(ctx context.Context, request func(*Program) error) error {
	err := request(p)
	if p == nil || p.source == nil || !errors.Is(err, conn.ErrConflict) {
		return err
	}
	if released := p.source.asReleased(ctx, p); released != nil {
		if retryErr := request(released); !errors.Is(retryErr, conn.ErrConflict) {
			return retryErr
		}
	}
	return err
}
