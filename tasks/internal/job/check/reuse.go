package check

import (
	"fmt"
	"os"

	"farm/internal/work/kinds"
	"farm/tasks/internal/conn"
)

// checkReuse returns an error if the map asks for earlier results, but cannot get any.
func (p *Plan) checkReuse() error {
	if p.Reuse && !p.Kind.Has(kinds.Bundles) {
		return fmt.Errorf("%w: only programs and commands can reuse results", conn.ErrInvalid)
	}
	return nil
}

// checkSharedFilesExist returns an error if a map with Here and Reuse declares a shared file that
// does not exist.
func (p *Plan) checkSharedFilesExist() error {
	for _, path := range p.Shared {
		if _, err := os.Stat(path); err != nil {
			return fmt.Errorf("the shared files: %w", conn.Invalid(err))
		}
	}
	return nil
}
