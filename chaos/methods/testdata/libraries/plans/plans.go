// Package plans has pointers that it allocates at run time.
package plans

import (
	"fmt"
	"strconv"
	"time"
)

type Plan struct{ Name string }

type LimitError struct{ Limit int }

func (e *LimitError) Error() string { return "the limit is " + strconv.Itoa(e.Limit) }

var (
	ErrClosed = fmt.Errorf("closed since %d", 2020)
	Zone      = time.FixedZone("IST", 19800)
	byName    = map[string]*Plan{}
)

func init() { byName["pro"] = &Plan{"pro"} }

func Find(name string) *Plan { return byName[name] }
