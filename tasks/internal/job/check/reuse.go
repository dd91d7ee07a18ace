package check

import (
	"fmt"
	"os"

	"farm/internal/work/kinds"
	"farm/tasks/internal/conn"
)

// checkReuse returns an error if the map asks for earlier results, but cannot get any.
func (m *Plan) checkReuse() error {
	if m.Reuse && !m.Kind.Has(kinds.Bundles) {
		return fmt.Errorf("%w: only programs and commands can reuse results", conn.ErrInvalid)
	}
	return nil
}

// checkDeclared returns an error if a map with Here and Reuse declares a shared file that does not
// exist.
func (m *Plan) checkDeclared() error {
	for _, path := range m.Shared {
		if _, err := os.Stat(path); err != nil {
			return fmt.Errorf("the shared files: %w", conn.Invalid(err))
		}
	}
	return nil
}
