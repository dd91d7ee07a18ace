package lower

import "farm/internal/engine/typeinfo"

// wrongMembers maps the members of allowed packages that yaegi lacks or executes wrongly to the
// reason.
var wrongMembers = map[string]string{
	"sync.WaitGroup.Go":   "the engine yaegi cannot stop its goroutines: use Add, a go statement and Done",
	"sync/atomic.Pointer": cannotRun,
	"sync.OnceFunc":       cannotRun,
	"math/rand/v2.Rand.N": cannotRun + ": use IntN or Int64N",
}

// WhyForbidden explains why cells on yaegi cannot use a member ("path.F" or "path.T.M") that the vm
// has. It returns "" for other members.
func WhyForbidden(member string) string { return wrongMembers[member] }

// Lacks reports whether yaegi lacks an exported member of a package, and farm does not provide it.
func Lacks(path, name string) bool {
	return typeinfo.MissingInYaegi(path, name) && !inLibrary(path, name)
}
