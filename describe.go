package farm

import "farm/internal/program/host"

// InternalDescribe is for the code that farm adds to a program. It describes the receivers for a
// deployment.
func InternalDescribe() any { return host.Describe() }
