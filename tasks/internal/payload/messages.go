package payload

import (
	"context"

	"farm/internal/program/gobuild"
)

// CheckMessages inspects the messages that the program's source sends, with
// gobuild.Package.CheckMessages. It finds nothing in a program without source.
func (p *Program) CheckMessages(ctx context.Context) (gobuild.Messages, error) {
	if source, isBuilt := p.source.(loadedSource); isBuilt {
		return source.CheckMessages(ctx)
	}
	return gobuild.Messages{}, nil
}
