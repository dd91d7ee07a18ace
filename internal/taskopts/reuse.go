package taskopts

import "errors"

// ReuseLevel is the feature level from which a task can reuse the result of an earlier one.
const ReuseLevel = 4

// ErrReuseLevel is the error for such a task in a farm below ReuseLevel.
var ErrReuseLevel = errors.New("--reuse (Reuse) needs feature level 4: upgrade all nodes")
