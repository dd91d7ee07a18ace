package payload

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"farm/internal/value/schema"
	"farm/tasks/internal/conn"
)

// These methods of Program inspect its source for the checks that precede a deployment.

// Origin has the facts about a program that only its source tells. gobuild.Package explains them.
type Origin struct {
	Commit     string
	Signatures map[string]string
	Removers   []string
	Reads      []string
	Tags       []string
}

// Origin reads the source of a program that has passed CheckMethods.
func (p *Program) Origin(ctx context.Context) Origin { return p.source.origin(ctx, p) }

func (s loadedSource) origin(ctx context.Context, p *Program) Origin {
	o := Origin{Commit: s.Commit(ctx), Signatures: s.Signatures(), Removers: s.Removers(ctx), Reads: s.Reads(), Tags: s.Tags()}
	if o.Commit != "" && !s.buildsSame(ctx, p) { // the folder has changed since the build
		o.Commit = ""
	}
	return o
}

// Annotate adds the constants and warnings about stored fields to the description of a program that
// has passed CheckMethods. After an error the description is still valid.
func (p *Program) Annotate(ctx context.Context, d *schema.Description) error {
	s := p.source.(loadedSource)
	err := errors.Join(s.AddConstants(ctx, p.Archs()[0], d), s.MarkHazards(ctx, d))
	d.Inspected = err == nil
	return err
}

// MarkSpareTypes is like Annotate, but records how the program uses the types that its interfaces
// can hold. It needs the folder as it was at the build.
func (p *Program) MarkSpareTypes(ctx context.Context, d *schema.Description) error {
	s := p.source.(loadedSource)
	hasInterfaces := slices.ContainsFunc(d.Types, func(t schema.Type) bool { return len(t.Holds) > 0 })
	if !hasInterfaces {
		return nil
	}
	if !s.buildsSame(ctx, p) {
		return errors.New("the source has changed since the build")
	}
	return s.MarkSpareTypes(ctx, p.Archs()[0], d)
}

// Readers tells what the source of a program can read. It has the methods of gobuild.Readers.
type Readers interface {
	MayReadArg(name string) bool
	Mentions(text string) bool
}

// Readers is gobuild.Package.Readers for a program that has passed CheckMethods.
func (p *Program) Readers(ctx context.Context) Readers { return p.source.(loadedSource).Readers(ctx) }

// CheckOnces returns an error if the receiver of a method stores a sync.Once that fills something
// which farm does not store. The next process would find the Once done, and its data empty. p can
// be nil.
func (p *Program) CheckOnces(ctx context.Context, method string) error {
	if p == nil || p.source == nil {
		return nil
	}
	fault, err := p.source.OnceFault(ctx, method)
	if fault != "" {
		return conn.Invalid(errors.New(fault))
	}
	return err
}

// CheckMethods returns an error unless a deployment can have the program.
func (p *Program) CheckMethods() error {
	// A program that was not built on this machine has no source, so the assertion fails.
	source, isBuilt := p.source.(interface{ CheckMethods() error })
	if !isBuilt {
		return fmt.Errorf("%w: a deployment needs a Program from Client.Build", conn.ErrInvalid)
	}
	if err := source.CheckMethods(); err != nil {
		return conn.Invalid(err)
	}
	return nil
}
