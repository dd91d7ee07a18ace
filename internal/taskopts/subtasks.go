package taskopts

import "farm/api"

// CheckSubtasks accepts all options. Only package worker/internal/runner still calls it.
func CheckSubtasks(*api.Assign, ...*api.Submit) error { return nil }
