package warning

import (
	"fmt"
	"strings"

	"farm/internal/api"
)

// This file has the codes of the refusals and warnings that the check of a job returns. A finding
// is either of them.

// The codes of refusals. The first four are also the kinds of the errors that the tasks would have.
const (
	CompileCode    = "compile"
	NotAllowedCode = "not-allowed"
	LimitCode      = "limit"
	EngineCode     = "conflict"

	NoFunction   = "no-function"   // the source does not declare the function or the fold
	TakesContext = "takes-context" // a function of a cell has a context.Context
)

// The codes of findings that refuse only a new job.
const (
	FoldTypes        = "fold-types"        // the results do not fit the fold
	HiddenResult     = "hidden-result"     // the results contain a struct without exported fields
	OmittedField     = "omitted-field"     // their JSON lacks an exported field
	PackageVariables = "package-variables" // the function changes package variables
)

// The codes of warnings.
const (
	ConcreteError = "concrete-error" // the last result has a type of its own, and counts as the error
	NoSpeculation = "no-speculation" // the job asks for second attempts, and gets none
	InputJSON     = "input-json"     // a job does not keep an input as it was given, or continues without converting its inputs
	UnfitInput    = "unfit-input"    // the function cannot read an input, which will therefore fail
	Unchecked     = "unchecked"      // the farm could not check the code or the inputs
	Unfollowed    = "unfollowed"     // a reused result can depend on a file that farm does not compare, or a continued job keeps a setting
)

// IsTaskError reports whether a code is also the kind of a task's error.
func IsTaskError(code string) bool {
	return code == CompileCode || code == NotAllowedCode || code == LimitCode || code == EngineCode
}

// Finding returns a finding that does not refuse the job.
func Finding(code, function, format string, args ...any) *api.Finding {
	return &api.Finding{Code: code, Function: function, Message: strings.ToValidUTF8(fmt.Sprintf(format, args...), "\uFFFD")}
}

// Refusal returns a finding that refuses the job.
func Refusal(code, function, format string, args ...any) *api.Finding {
	f := Finding(code, function, format, args...)
	f.Refuses = true
	return f
}

// RefusalOfNew returns a finding that refuses the job, unless the job exists already: a job that an
// earlier release has accepted must be able to finish.
func RefusalOfNew(code, function, format string, args ...any) *api.Finding {
	f := Finding(code, function, format, args...)
	f.RefusesNew = true
	return f
}

// NotChecked returns the findings for code that the farm could not check.
func NotChecked(why string) *api.Findings {
	return &api.Findings{Findings: []*api.Finding{Finding(Unchecked, "", "farm has not checked the code of the job, because %s", why)}}
}
