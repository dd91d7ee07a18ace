// Package names uses the names of release bd744d1 that are deprecated, with their released types.
package names

import (
	"encoding/json"

	"farm/namespace"
	"farm/namespace/value"
)

var (
	_                                                              = map[bool]int{namespace.EngineSSA == "ssa": 1, false: 0}
	_                                                              = namespace.Result{Type: "int", Delta: namespace.Delta{}}
	_ func(namespace.Items, string, string) error                  = namespace.CheckOn
	_ func([]byte) []byte                                          = namespace.Head
	_ func([]byte) []byte                                          = namespace.Header
	_ func()                                                       = value.Forget
	_ func([]byte, int, value.ViewLimits) (json.RawMessage, error) = value.JSON
	_                                                              = value.Codec{Limits: value.Limits{MaxBytes: 1, MaxDepth: 1, MaxNodes: 1}}
)
