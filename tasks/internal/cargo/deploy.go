package cargo

import (
	"fmt"

	"farm/tasks/internal/conn"
)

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
