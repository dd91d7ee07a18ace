package replica

import "farm/replica/internal/errs"

// Errors of the functions of this package.
var (
	// ErrConfig means that the configuration is invalid.
	ErrConfig = errs.ErrConfig
	// ErrJoin means that the node could not become a member of the cluster.
	ErrJoin = errs.ErrJoin
)
