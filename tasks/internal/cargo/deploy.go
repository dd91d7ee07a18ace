package cargo

import (
	"context"
	"fmt"

	"farm/tasks/internal/conn"
)

// Origin has the facts about a program that only its source tells. gobuild.Package explains them.
type Origin struct {
	Commit     string
	Signatures map[string]string
	Removers   []string
	Tags       []string
}

// Origin reads the source of a program that has passed CheckMethods.
func (p *Program) Origin(ctx context.Context) Origin { return p.source.origin(ctx, p) }

func (s loadedSource) origin(ctx context.Context, p *Program) Origin {
	o := Origin{Commit: s.Commit(ctx), Signatures: s.Signatures(), Removers: s.Removers(ctx), Tags: s.Tags()}
	if o.Commit != "" && !s.stillGives(ctx, p) { // the folder has changed since the build
		o.Commit = ""
	}
	return o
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
