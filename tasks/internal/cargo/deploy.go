package cargo

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"farm/internal/program/schema"
	"farm/tasks/internal/conn"
)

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
	if o.Commit != "" && !s.stillGives(ctx, p) { // the folder has changed since the build
		o.Commit = ""
	}
	return o
}

// Annotate adds the constants and the uses of types to the description of a program that has passed
// CheckMethods. After an error the description is still valid.
func (p *Program) Annotate(ctx context.Context, d *schema.Description) error {
	return p.source.annotate(ctx, p, d)
}

func (s loadedSource) annotate(ctx context.Context, p *Program, d *schema.Description) error {
	needsSource := func(t schema.Type) bool { return t.Package != "" || len(t.Holds) > 0 }
	if !slices.ContainsFunc(d.Types, needsSource) {
		return nil
	}
	if !s.stillGives(ctx, p) {
		return errors.New("the source has changed since the build")
	}
	arch := p.Archs()[0]
	return errors.Join(s.AddConstants(ctx, arch, d), s.MarkSpareTypes(ctx, arch, d))
}

// CheckMethods returns an error unless a deployment can have the program.
func (p *Program) CheckMethods() error {
	source, isBuilt := p.source.(interface{ CheckMethods() error })
	if !isBuilt {
		return fmt.Errorf("%w: a deployment needs a Program from Client.Build", conn.ErrInvalid)
	}
	if err := source.CheckMethods(); err != nil {
		return conn.Invalid(err)
	}
	return nil
}
